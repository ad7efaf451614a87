// Changes of members on a running cluster, beside the original.

import { dirname } from 'node:path'
import t from 'tap'
import { until } from '../etcd/lib/program.ts'
import { patience } from '../lib/pace.ts'
import { etcdctl, eventually, found, Member, onBothSides } from './lib/sides.ts'

t.setTimeout(patience(300_000))

const ROUND_TRIP = 'etcd_network_peer_round_trip_time_seconds'

onBothSides(t, 'member update cuts nobody off', async (t, side) => {
  const members = await found(t, side, [], [])
  const [first, second] = members
  const id = await second.id()
  const update = (url: string) => etcdctl([first], ['member', 'update', id, `--peer-urls=${url}`])
  const bothWrite = async (when: string) => {
    for (const member of members) t.equal(await etcdctl([member], ['put', 'a', 'b']), 'OK', when)
  }
  const [mistyped, moved] = [2381, 2382].map(port => `http://${second.address}:${port}`)

  t.match(await update(mistyped), 'updated in cluster')
  await bothWrite('nothing listens at the new URL')
  await first.program.says(side.isOurs ? `member ${id} has the new peer URLs ${mistyped}` : 'updated member')
  t.match(await update(second.peerUrl), 'updated in cluster')
  await bothWrite('the typing error is undone')

  t.match(await update(moved), 'updated in cluster')
  await second.stop()
  await second.serve()
  await bothWrite('the member has restarted on its old URL')

  await second.stop()
  second.more.push(`--listen-peer-urls=${moved}`, `--initial-advertise-peer-urls=${moved}`)
  await second.serve()
  await bothWrite('the member has restarted on its new URL')

  await first.stop()
  await first.serve()
  await bothWrite('the other member has restarted too')
})

onBothSides(t, 'a learner among the endpoints, and the round trips to it', async (t, side) => {
  const [voter] = await found(t, side, [])
  const learner = new Member(t, side, 'learner', dirname(voter.folder))
  await eventually([voter], 'member', 'add', learner.name, '--learner', `--peer-urls=${learner.peerUrl}`)
  learner.more = [`--initial-cluster=${voter.entry},${learner.entry}`, '--initial-cluster-state=existing']
  await learner.serve()

  // The client picks among its connections by chance, so one success would prove little.
  const answers = []
  for (let round = 0; round < 8; round++)
    for (const words of [
      ['put', 'k', 'v'],
      ['get', 'k', '--print-value-only'],
    ])
      answers.push(await etcdctl([learner, voter], words))
  t.strictSame([...new Set(answers)], ['OK', 'v'])
  t.equal(await etcdctl([learner], ['put', 'k', 'v']), 'Error: etcdserver: rpc not supported for learner')
  const { status, body } = await learner.ask('POST', '/v3/kv/range', '{"key":"aw=="}')
  t.strictSame([status, JSON.parse(body).code], [503, 14])

  const to = `To="${await learner.id()}"`
  const lines = await until('a round trip', async () => {
    const lines = (await voter.ask('GET', '/metrics')).body.split('\n')
    return lines.some(line => line.startsWith(`${ROUND_TRIP}_count{${to}}`)) && lines
  })
  const bounds = Array.from({ length: 16 }, (_, at) => 0.0001 * 2 ** at)
  t.strictSame(
    lines.filter(line => line.startsWith(`${ROUND_TRIP}_bucket`)).map(line => line.split(' ')[0]),
    [...bounds, '+Inf'].map(bound => `${ROUND_TRIP}_bucket{${to},le="${bound}"}`),
  )
  const total = (part: string) =>
    Number(lines.find(line => line.startsWith(`${ROUND_TRIP}_${part}`)).split(' ')[1])
  const meanSeconds = total('sum') / total('count')
  t.ok(meanSeconds > 0 && meanSeconds < 5, `a mean of ${meanSeconds} s`)
})
