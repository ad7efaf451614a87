import t from 'tap'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { Auth } from '#lib/etcd/v3/generated/auth_pb.js'
import { Health } from '#lib/etcd/v3/generated/health_pb.js'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { Lease } from '#lib/etcd/v3/generated/lease_pb.js'
import { Maintenance } from '#lib/etcd/v3/generated/maintenance_pb.js'
import { Watch } from '#lib/etcd/v3/generated/watch_pb.js'
import { Front, startFronts } from '../../../test/lib/etcd/api/front.ts'
import { World } from '../../../test/lib/etcd/member/world.ts'
import { bytesOf } from './requests.ts'

const key = bytesOf('k')
const CREATE = { requestUnion: { case: 'createRequest', value: { key } } } as const

t.test('a cluster of an older version is not capable', async t => {
  const world = new World()
  const node = world.start('a', ['a'], { clusterVersion: '3.4.0' })
  world.until('a version', () => node.member?.clusterVersion !== undefined)
  const front = new Front(world, node)
  t.equal(front.status(KV.method.range, { key }), ERRORS.notCapable)
  t.equal(front.status(Auth.method.authStatus, {}), ERRORS.notCapable)
  t.equal(front.open(Watch.method.watch).status, ERRORS.notCapable)
})

t.test('without a leader, only calls that require one are refused or ended', async t => {
  const [leader, front] = startFronts(['a', 'b', 'c']) as [Front, Front]
  const { world } = leader
  leader.put('k')
  const needy = front.open(Watch.method.watch, { hasleader: 'true' }).ask(CREATE)
  const plain = front.open(Watch.method.watch).ask(CREATE)
  world.run(5000)
  t.equal(needy.status, undefined, 'a stream goes on while there is a leader')
  world.loses = ({ to, from }) => to === front.member.id || from === front.member.id
  world.until('no leader', () => front.member.leader === '')
  t.equal(front.status(KV.method.range, { key, serializable: true }, { hasleader: 'true' }), ERRORS.noLeader)
  t.equal(front.call(KV.method.range, { key, serializable: true }).count, 1n)
  t.strictSame(front.call(Maintenance.method.status, {}).errors, ['etcdserver: no leader'])
  world.run(1900)
  t.equal(needy.status, undefined, 'and for as long as an election may take')
  world.run(1200)
  t.strictSame([needy.status, plain.status], [ERRORS.noLeader, undefined])
  t.equal(front.member.v3.store.statistics.watchers, 1, 'its watch is gone')
  t.match(front.status(KV.method.range, { key }), { code: 14 }, 'a linearizable read is not answered')
})

t.test(
  'a stream or login that requires a leader may begin during an election, but not much later',
  async t => {
    const [leader, front] = startFronts(['a', 'b', 'c']) as [Front, Front]
    const { world } = leader
    const watch = () => front.open(Watch.method.watch, { hasleader: 'true' }).ask(CREATE)
    const cutOff = () => {
      world.loses = ({ to, from }) => to === front.member.id || from === front.member.id
      world.until('no leader', () => front.member.leader === '')
    }
    cutOff()
    const early = watch()
    world.loses = () => false
    world.run(5000)
    t.equal(early.status, undefined, 'a leader came')
    cutOff()
    const vain = [watch(), front.open(Auth.method.authenticate, { hasleader: 'true' }).ask({})]
    const statuses = () => vain.map(({ status }) => status)
    t.strictSame(statuses(), [undefined, undefined])
    world.run(3100)
    t.strictSame([...statuses(), watch().status], Array(3).fill(ERRORS.noLeader))
  },
)

t.test('CORRUPT closes the data, and leaves the way out open', async t => {
  const [front] = startFronts()
  const alarm = { memberID: 10n, alarm: 2 }
  front.call(Maintenance.method.alarm, { action: 1, ...alarm })
  t.equal(front.status(KV.method.range, { key }), ERRORS.corrupt)
  t.equal(front.status(Lease.method.leaseGrant, {}), ERRORS.corrupt)
  t.equal(front.open(Watch.method.watch).status, ERRORS.corrupt)
  t.strictSame(front.call(Maintenance.method.status, {}).errors, ['memberID:10 alarm:CORRUPT '])
  t.match(front.call(Maintenance.method.alarm, {}).alarms, [alarm])
  t.strictSame(front.call(Maintenance.method.alarm, { alarm: 1 }).alarms, [])
  front.call(Maintenance.method.alarm, { action: 2, ...alarm })
  t.equal(front.put('k'), 2n)
})

t.test('closing ends the streams, and lets a write finish', async t => {
  const [front] = startFronts()
  const streams = [
    front.open(Watch.method.watch),
    front.open(Lease.method.leaseKeepAlive),
    front.open(Health.method.watch).ask({}),
  ]
  const put = front.open(KV.method.put).ask({ key })
  front.services.close()
  t.strictSame(
    streams.map(({ status }) => status),
    Array(3).fill(ERRORS.stopped),
  )
  t.equal(front.finish(put).status, 'ok')
  t.equal(front.status(KV.method.range, { key }), ERRORS.stopped)
})

t.test('calls are counted, and clients cannot add labels without bound', async t => {
  const [front] = startFronts()
  t.equal(front.status(KV.method.range, { key }, { 'client-api-version': '\xff' }), ERRORS.invalidApiVersion)
  for (let minor = 0; minor < 100; minor++)
    front.call(Health.method.check, {}, { 'client-api-version': `3.${minor}` })
  const lines = front.metrics.text().split('\n')
  const range = 'grpc_method="Range",grpc_service="etcdserverpb.KV",grpc_type="unary"'
  for (const line of [
    `grpc_server_started_total{${range}} 1`,
    `grpc_server_handled_total{grpc_code="InvalidArgument",${range}} 1`,
    `grpc_server_handling_seconds_count{${range}} 1`,
    'etcd_server_client_requests_total{client_api_version="3.6",type="unary"} 1',
    'etcd_server_client_requests_total{client_api_version="unknown",type="unary"} 69',
  ])
    t.ok(lines.includes(line), line)
})
