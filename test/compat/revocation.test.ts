// Revocation lists of clients and peers, with the same steps for the original etcd 3.5 and for ours.

import t from 'tap'
import { ClientAgent, request } from '#lib/http/host/client.ts'
import { ownFolder, until } from '../etcd/lib/program.ts'
import { Authority, derOf, type Issued } from '../lib/tls/authority.ts'
import { beside, isServed, mayPut, Side, serving, turnsAway } from './lib/beside.ts'

const root = new Authority('root')
const as = ({ cert, key }: Issued) => ({ ca: root.cert, cert, key })
/** Connections to any address of the loopback interface come from this one. */
const SOURCE = '127.0.0.1'
const OVERDUE_DAYS = -1

for (const port of ['client', 'peer'] as const)
  beside(t, `--${port}-crl-file refuses only what it lists`, async (t, side) => {
    const prefix = port === 'peer' ? 'peer-' : ''
    const place = side.place('n1', { [port]: 'https' })
    const url = `${port === 'peer' ? place.peerUrl : place.clientUrl}/version`
    const [other, branch] = [new Authority('other'), new Authority('branch', root)]
    const [alice, bob, mallory] = [root.issue('alice'), root.issue('bob'), root.issue('mallory')]
    const [ofOther, ofBranch] = [other.issue('carol'), branch.issue('dave')]
    const crl = side.file('crl', derOf(root.list([mallory], OVERDUE_DAYS)))
    const member = side.start(place, [
      ...side.pair(prefix, 'n1', root.issue('n1', [place.address])),
      `--${prefix}trusted-ca-file=${side.file('ca.pem', root.cert + other.cert)}`,
      `--${port}-crl-file=${crl}`,
    ])
    await serving(member)
    const served = (...all: Issued[]) => Promise.all(all.map(one => isServed(url, as(one))))
    t.strictSame(await served(alice, bob, mallory), [true, true, false], 'an overdue list in DER')
    t.strictSame(await served(ofOther, ofBranch), [true, true], 'authorities that have no list')
    await member.says(/transport: certificate serial \w+ revoked/)
    if (port === 'client')
      t.strictSame(
        [await mayPut(place.clientUrl, as(alice)), await mayPut(place.clientUrl, as(mallory))],
        [true, false],
        'gRPC',
      )

    side.file('crl', derOf(root.list([bob], OVERDUE_DAYS)))
    await turnsAway(url, as(bob))
    t.strictSame(await served(alice, bob, mallory), [true, false, true], 'replaced by another in DER')

    side.file('crl', root.list([branch], 2 * OVERDUE_DAYS))
    await turnsAway(url, as(ofBranch))
    t.strictSame(await served(alice, bob), [true, true], 'replaced by one in PEM, with an intermediate')
    // One agent offers the session of its first connection for the next.
    const agent = new ClientAgent({ tls: as(ofBranch) })
    t.teardown(() => agent.close())
    for (const attempt of ['first', 'second'])
      t.not((await request({ url, agent }).catch(() => undefined))?.status, 200, `${attempt} attempt`)

    side.file('crl', root.list([]))
    t.ok(await until('an empty list', () => isServed(url, as(ofBranch))))
    if (side.isOurs) {
      const warnings = member.log.match(/W \| embed: the revocation list \S+ was due for an update on .*/g)
      t.ok(warnings!.length >= 2, 'a warning at the start, and for a replacement')
    }
  })

beside(t, 'members form a cluster under an overdue list, and refuse the one that it has', async (t, side) => {
  const places = ['n1', 'n2', 'n3'].map(name => side.place(name, { peer: 'https' }))
  const certificates = places.map(({ name, address }) => root.issue(name, [address, SOURCE]))
  const all = [
    `--initial-cluster=${places.map(({ entry }) => entry).join(',')}`,
    `--peer-trusted-ca-file=${side.file('ca.pem', root.cert)}`,
  ]
  const crl = `--peer-crl-file=${side.file('crl', root.list([certificates[2]!], OVERDUE_DAYS))}`
  const [n1, n2, n3] = places.map((place, at) =>
    side.start(place, [
      ...all,
      ...side.pair('peer-', place.name, certificates[at]!),
      ...(at < 2 ? [crl] : []),
    ]),
  )
  await serving(n1!, n2!)
  t.ok(await mayPut(places[0]!.clientUrl))
  await n1!.says(/rejected connection.*certificate serial \w+ revoked/)
  // The original lets the third member in all the same, through the connections that the others open to it.
  if (!side.isOurs) return
  await n1!.says(/its certificate is rejected: transport: certificate serial \w+ revoked/)
  t.notMatch(n3!.log, /serving (insecure )?client/)
})

t.test('ours tells authorities apart, and keeps its list while the file is damaged', async t => {
  const side = new Side(t, await ownFolder(t), undefined)
  const place = side.place('n1', { client: 'https' })
  const url = `${place.clientUrl}/version`
  // The root and the first certificate of the branch both have serial 1, the branch and its second one serial 2.
  const top = new Authority('top')
  const branch = new Authority('branch', top)
  const [first, second, third] = [branch.issue('1'), branch.issue('2'), branch.issue('3')]
  const lists = top.list([top]) + branch.list([second])
  const flags = [
    ...side.pair('', 'n1', root.issue('n1', [place.address])),
    `--trusted-ca-file=${side.file('ca.pem', top.cert)}`,
    `--client-crl-file=${side.file('crl', lists)}`,
  ]
  const member = side.start(place, flags)
  await serving(member)
  const served = () => Promise.all([first, second, third].map(one => isServed(url, as(one))))
  t.strictSame(await served(), [true, false, true])
  t.notMatch(member.log, 'was due')

  side.file('crl', lists.slice(0, -100))
  await member.says(/cannot be used: \S+ holds no list of revoked certificates/)
  t.strictSame(await served(), [true, false, true])
  await member.kill()
  side.file('crl', derOf(branch.list([second])).subarray(0, -1))
  t.equal(await side.start(place, flags).ended(), 1, 'a damaged list stops the start')
})
