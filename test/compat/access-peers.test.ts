// Settings that restrict members and the TLS protocol, with the same steps for the original etcd 3.5 and for ours.

import { connect } from 'node:tls'
import t from 'tap'
import { Authority, type Issued } from '../lib/tls/authority.ts'
import { beside, isServed, mayPut, serving } from './lib/beside.ts'

const root = new Authority('root')
const as = ({ cert, key }: Issued) => ({ ca: root.cert, cert, key })
/** Connections to any address of the loopback interface come from this one. */
const SOURCE = '127.0.0.1'

for (const flag of ['--peer-cert-allowed-cn=n1,n2', '--peer-cert-allowed-hostname=n1.test,n2.test'])
  beside(t, `a cluster with ${flag}, and a certificate for each direction`, async (t, side) => {
    const [n1, n2] = [side.place('n1', { peer: 'https' }), side.place('n2', { peer: 'https' })]
    const all = [flag, `--initial-cluster=${n1.entry},${n2.entry}`]
    const members = [n1, n2].map(place => {
      const { name, address } = place
      return side.start(place, [
        ...all,
        `--peer-trusted-ca-file=${side.file('ca.pem', root.cert)}`,
        ...side.pair('peer-', name, root.issue(name, [address, `${name}.test`], 'server')),
        ...side.pair('peer-client-', `${name}-out`, root.issue(name, [SOURCE, `${name}.test`], 'client')),
      ])
    })
    await serving(...members)
    t.ok(await mayPut(n2.clientUrl))
    const asks = (name: string) =>
      isServed(`${n1.peerUrl}/version`, as(root.issue(name, [SOURCE, `${name}.test`])))
    t.strictSame([await asks('n2'), await asks('n3')], [true, false])
    t.notOk(
      await isServed(`${n1.peerUrl}/version`, as(root.issue('n2.test', [SOURCE]))),
      'a host as common name',
    )

    await members[0]!.kill()
    side.pair('peer-client-', 'n2-out', root.issue('n3', [SOURCE, 'n3.test'], 'client'))
    if (side.isOurs) await members[1]!.says(/n2-out\.pem has changed and is used/)
    const again = side.start(n1, [
      ...all,
      `--peer-trusted-ca-file=${side.folder}/ca.pem`,
      ...side.pair('peer-', 'n1', root.issue('n1', [n1.address, SOURCE, 'n1.test'])),
    ])
    await again.says('client certificate authentication failed')
    t.pass('a replaced certificate is presented without a restart')
  })

beside(t, "a peer's address is verified on demand", async (t, side) => {
  const place = side.place('n1', { peer: 'https' })
  await serving(
    side.start(place, [
      ...side.pair('peer-', 'n1', root.issue('n1', [place.address])),
      `--peer-trusted-ca-file=${side.file('ca.pem', root.cert)}`,
      '--experimental-peer-skip-client-san-verification=false',
    ]),
  )
  const found = []
  for (const hosts of [[SOURCE], ['localhost'], [], [place.address], ['*.x.test']])
    found.push(await isServed(`${place.peerUrl}/version`, as(root.issue('n2', hosts))))
  t.strictSame(found, [true, true, true, false, false])
})

/** `speaks` returns the suite that a server agrees to, or 'refused'. */
function speaks(url: string, maxVersion: 'TLSv1.2' | 'TLSv1.3', ciphers?: string): Promise<string> {
  const { hostname: host, port } = new URL(url)
  return new Promise(done => {
    const socket = connect({ host, port: Number(port), ca: root.cert, maxVersion, ciphers }, () => {
      done(maxVersion === 'TLSv1.3' ? socket.getProtocol()! : socket.getCipher().name)
      socket.destroy()
    }).on('error', () => done('refused'))
  })
}

const AES_128 = 'ECDHE-ECDSA-AES128-GCM-SHA256'
const AES_256 = 'ECDHE-ECDSA-AES256-GCM-SHA384'
const SUITES =
  'TLS_AES_128_GCM_SHA256,TLS_RSA_WITH_AES_256_GCM_SHA384,TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256'
for (const [flag, ...expected] of [
  [`--cipher-suites=${SUITES}`, AES_128, 'refused', 'TLSv1.3'],
  ['--tls-min-version=TLS1.3', 'refused', 'refused', 'TLSv1.3'],
  ['--tls-max-version=TLS1.2', AES_128, AES_256, 'TLSv1.2'],
])
  beside(t, flag!, async (t, side) => {
    const place = side.place('n1', { client: 'https', peer: 'https' })
    const metrics = place.clientUrl.replace('2379', '2381')
    const own = root.issue('n1', [place.address])
    const files = [...side.pair('', 'n1', own), ...side.pair('peer-', 'n1', own)]
    await serving(side.start(place, [...files, flag!, `--listen-metrics-urls=${metrics}`]))
    for (const url of [place.clientUrl, place.peerUrl, metrics]) {
      const found = [speaks(url, 'TLSv1.2', AES_128), speaks(url, 'TLSv1.2', AES_256), speaks(url, 'TLSv1.3')]
      t.strictSame(await Promise.all(found), expected, url)
    }
  })
