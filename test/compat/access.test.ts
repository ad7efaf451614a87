// Settings that restrict clients, with the same steps for the original etcd 3.5 and for ours.

import t from 'tap'
import { request } from '#lib/http/host/client.ts'
import { ownFolder } from '../etcd/lib/program.ts'
import { Authority, type Issued } from '../lib/tls/authority.ts'
import { beside, isServed, mayPut, Side, serving, statusOf } from './lib/beside.ts'

const root = new Authority('root')
const as = ({ cert, key }: Issued) => ({ ca: root.cert, cert, key })
/** Connections to any address of the loopback interface come from this one. */
const SOURCE = '127.0.0.1'

for (const form of ['flag', 'variable', 'file'])
  beside(t, `allowed host names of clients, as a ${form}`, async (t, side) => {
    const place = side.place('n1', { client: 'https' })
    const metrics = place.clientUrl.replace('2379', '2381')
    const server = root.issue('server', [place.address, 'a.test'])
    const ca = side.file('ca.pem', root.cert)
    const flags = [
      ...side.pair('', 'n1', server),
      `--trusted-ca-file=${ca}`,
      `--listen-metrics-urls=${metrics}`,
    ]
    const file = `
      name: n1
      data-dir: ${place.folder}
      listen-client-urls: ${place.clientUrl}
      advertise-client-urls: ${place.clientUrl}
      listen-peer-urls: ${place.peerUrl}
      initial-advertise-peer-urls: ${place.peerUrl}
      initial-cluster: ${place.entry}
      listen-metrics-urls: ${metrics}
      client-transport-security:
        cert-file: ${side.folder}/n1.pem
        key-file: ${side.folder}/n1.key
        trusted-ca-file: ${ca}
        allowed-hostname: [a.test, c.x.test]`
    if (form === 'flag')
      await serving(side.start(place, [...flags, '--client-cert-allowed-hostname=a.test,c.x.test']))
    else if (form === 'file') await serving(side.run(['--config-file', side.file('etcd.yml', file)]))
    else await serving(side.start(place, flags, { ETCD_CLIENT_CERT_ALLOWED_HOSTNAME: 'a.test,c.x.test' }))
    for (const [name, hosts, isAllowed] of [
      ['the first', ['a.test'], true],
      ['the second, by a wildcard', ['b.test', '*.x.test'], true],
      ['another', ['b.test'], false],
      ['a.test', [], false],
    ] as const) {
      // The original's port for metrics also wants the client's address in its certificate.
      const tls = as(root.issue(name, [...hosts, SOURCE]))
      const found = await Promise.all([
        mayPut(place.clientUrl, tls),
        isServed(`${place.clientUrl}/version`, tls),
        isServed(`${metrics}/metrics`, tls),
      ])
      t.strictSame(found, [isAllowed, isAllowed, isAllowed], `gRPC, HTTP and metrics: ${name}`)
    }
  })

beside(t, 'allowed common names of clients, and a port for HTTP alone', async (t, side) => {
  const place = side.place('n1', { client: 'https' })
  const http = place.clientUrl.replace('2379', '2382')
  side.pair('', 'n1', root.issue('alice', [place.address]))
  const file = `
    name: n1
    data-dir: ${place.folder}
    listen-client-urls: ${place.clientUrl}
    listen-client-http-urls: ${http}
    advertise-client-urls: ${place.clientUrl}
    listen-peer-urls: ${place.peerUrl}
    initial-advertise-peer-urls: ${place.peerUrl}
    initial-cluster: ${place.entry}
    client-transport-security:
      cert-file: ${side.folder}/n1.pem
      key-file: ${side.folder}/n1.key
      trusted-ca-file: ${side.file('ca.pem', root.cert)}
      allowed-cn: [alice, bob]`
  await serving(side.run(['--config-file', side.file('etcd.yml', file)]))
  for (const name of ['alice', 'bob', 'bo', 'alice,bob']) {
    const tls = as(root.issue(name))
    const isAllowed = name === 'alice' || name === 'bob'
    const found = await Promise.all([mayPut(place.clientUrl, tls), isServed(`${http}/version`, tls)])
    t.strictSame(found, [isAllowed, isAllowed], name)
  }
})

const CLOSED = ['--host-whitelist=etcd.test', '--cors=https://a.test:8443', '--enable-grpc-gateway=false']

/** `closedOf` tries what `CLOSED` and a v2 that is off forbid, and what they allow. */
async function closedOf(url: string) {
  const headers = { Host: 'etcd.test' }
  const origin = async (Origin: string) =>
    (await request({ url: `${url}/version`, headers: { ...headers, Origin } })).headers[
      'access-control-allow-origin'
    ]
  return {
    version: [await statusOf(`${url}/version`, {}, { headers }), await statusOf(`${url}/version`)],
    profiles: await statusOf(`${url}/debug/pprof/`),
    v2: [
      await statusOf(`${url}/v2/keys/a?value=1`, {}, { headers, method: 'PUT' }),
      await statusOf(`${url}/%762/keys/`, {}, { headers }),
      await statusOf(`${url}/v2/members`, {}, { headers }),
    ],
    gateway: await statusOf(`${url}/v3/kv/range`, {}, { headers, method: 'POST', body: '{"key":"aw=="}' }),
    origins: [
      (await origin('https://a.test:8443')) !== undefined,
      (await origin('https://b.test:8443')) !== undefined,
    ],
    grpc: await mayPut(url),
  }
}

const REFUSED = {
  version: [200, 421],
  profiles: 421,
  v2: [404, 404, 404],
  gateway: 404,
  origins: [true, false],
  grpc: true,
}

for (const flag of ['--enable-v2=false', '--v2-deprecation=write-only'])
  beside(t, `hosts, origins, the gateway and ${flag}`, async (t, side) => {
    const place = side.place('n1')
    await serving(side.start(place, [...CLOSED, flag, '--enable-pprof']))
    t.strictSame(await closedOf(place.clientUrl), REFUSED)
  })

t.test('our proxy enforces its own settings, whatever the members allow', async t => {
  const side = new Side(t, await ownFolder(t), undefined)
  const [n1, front] = [side.place('n1', { client: 'https' }), side.place('front', { client: 'https' })]
  const plain = front.clientUrl.replace('https', 'http').replace('2379', '2382')
  const ca = `--trusted-ca-file=${side.file('ca.pem', root.cert)}`
  const revoked = root.issue('alice', ['a.test'])
  const member = side.start(n1, [ca, ...side.pair('', 'n1', root.issue('n1', [n1.address]))])
  const proxy = side.start(front, [
    '--proxy=on',
    `--initial-cluster=${n1.entry}`,
    `--listen-client-urls=${front.clientUrl},${plain}`,
    ...CLOSED,
    '--enable-v2=false',
    ca,
    ...side.pair('', 'front', root.issue('front', [front.address], 'server')),
    ...side.pair('client-', 'front-out', root.issue('', ['front.test'], 'client')),
    '--client-cert-allowed-hostname=a.test',
    `--client-crl-file=${side.file('crl.pem', root.list([revoked]))}`,
  ])
  await serving(member)
  await proxy.says('endpoints found')
  t.strictSame(await closedOf(plain), REFUSED)
  t.match(proxy.log, `${plain} has no TLS, so anybody may connect to it in spite of --client-crl-file, `)
  const clients = [root.issue('alice', ['a.test']), root.issue('bob', ['b.test']), revoked]
  const found = await Promise.all(clients.map(client => mayPut(front.clientUrl, as(client))))
  t.strictSame(found, [true, false, false])
})
