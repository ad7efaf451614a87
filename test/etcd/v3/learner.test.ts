// Two voters take a learner, promote it, and make it their leader.

import t from 'tap'
import { Cluster } from '#lib/etcd/v3/generated/cluster_pb.js'
import { Maintenance } from '#lib/etcd/v3/generated/maintenance_pb.js'
import { Watch } from '#lib/etcd/v3/generated/watch_pb.js'
import { bytesOf, textOf } from '#lib/etcd/v3/keys.ts'
import { ownAddress, ownFolder, Place, until } from '../lib/program.ts'
import { clientOf, get, outcomeOf, put } from './lib.ts'

const { memberAdd, memberList, memberPromote, memberRemove } = Cluster.method
const { moveLeader, status } = Maintenance.method
const NOT_FOR_LEARNER = '14 etcdserver: rpc not supported for learner'

/** `codesFor` returns the codes of a read and of a write, for a client that names its version. */
function codesFor(url: string, version: string): Promise<number[]> {
  const headers = { 'Grpc-Metadata-Client-Api-Version': version }
  const codeOf = async (method: string) =>
    (
      await (
        await fetch(`${url}/v3/kv/${method}`, { method: 'POST', headers, body: '{"key":"aw=="}' })
      ).json()
    ).code
  return Promise.all(['range', 'put'].map(codeOf))
}

t.test('a learner reads, is promoted, and leads', async t => {
  const folder = await ownFolder(t)
  const places = ['n1', 'n2', 'n3'].map(name => new Place(name, folder))
  const [n1, n2, n3] = places as [Place, Place, Place]
  const [first, second, third] = [
    clientOf(t, n1.clientUrl),
    clientOf(t, n2.clientUrl),
    clientOf(t, n3.clientUrl),
  ]
  const founders = [n1, n2].map(place => place.start(t, [`--initial-cluster=${n1.entry},${n2.entry}`]))
  for (const program of founders) await program.says('ready to serve client requests')
  await put(first, 'k', 'before')

  const add = (url: string) => second.call(memberAdd, { peerURLs: [url], isLearner: true })
  const added = await until('that the cluster takes a learner', () => add(n3.peerUrl))
  const { ID } = added.member!
  t.strictSame([added.member!.isLearner, added.members.length, added.header!.revision], [true, 3, 0n])
  t.equal(
    await outcomeOf(add(`http://${ownAddress()}:2380`)),
    '9 etcdserver: too many learner members in cluster',
  )
  t.equal(
    await outcomeOf(second.call(memberPromote, { ID })),
    '9 etcdserver: can only promote a learner member which is in sync with leader',
  )

  const entries = places.map(({ entry }) => entry).join()
  await n3
    .start(t, [`--initial-cluster=${entries}`, '--initial-cluster-state=existing'])
    .says('ready to serve')
  t.equal(await get(third, 'k', true), 'before')
  t.equal((await third.call(status, {})).isLearner, true)
  t.equal(await outcomeOf(get(third, 'k')), NOT_FOR_LEARNER)
  t.equal(await outcomeOf(put(third, 'k')), NOT_FOR_LEARNER)
  t.equal(await outcomeOf((await third.stream(Watch.method.watch)).next()), NOT_FOR_LEARNER)
  for (const [version, code] of Object.entries({
    '3.4': 14,
    '3.5.30': 14,
    '3.6': 9,
    '3.10': 9,
    '4.0': 9,
    odd: 14,
  }))
    t.strictSame(await codesFor(n3.clientUrl, version), [code, code], `a client of ${version}`)
  t.match(await n3.ask('GET', '/readyz'), { status: 503, body: '[-]non_learner failed' })

  await until('the promotion', () => first.call(memberPromote, { ID }))
  await until('that the learner knows it', async () => !(await third.call(status, {})).isLearner)
  const watch = await third.stream(Watch.method.watch)
  watch.send({ requestUnion: { case: 'createRequest', value: { key: bytesOf('k') } } })
  await watch.next()
  await until('the handover', () =>
    Promise.any([first, second].map(one => one.call(moveLeader, { targetID: ID }))),
  )
  t.equal((await third.call(status, {})).leader, ID)
  await put(second, 'k', 'after')
  t.equal(textOf((await watch.next())!.events[0]!.kv!.value), 'after')

  const gone = (await first.call(status, {})).header!.memberId
  await until('the removal', () => third.call(memberRemove, { ID: gone }))
  const { members } = await second.call(memberList, { linearizable: true })
  t.strictSame(members.map(({ name }) => name).sort(), ['n2', 'n3'])

  await founders[1].says('was removed')
  t.strictSame(founders[1].log.match(/member \w+ was .*/g), [
    `member ${ID.toString(16)} was added as a learner at ${n3.peerUrl}`,
    `member ${ID.toString(16)} was promoted`,
    `member ${gone.toString(16)} was removed`,
  ])
})
