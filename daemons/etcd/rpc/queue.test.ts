import t from 'tap'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { Election } from '#lib/etcd/v3/generated/election_pb.js'
import { Lease } from '#lib/etcd/v3/generated/lease_pb.js'
import { Lock } from '#lib/etcd/v3/generated/lock_pb.js'
import { type Front, startFronts } from '../../../test/lib/etcd/api/front.ts'
import { bytesOf, keyOf } from './requests.ts'

const name = bytesOf('n')

/** `start` returns a member with the leases 1 to 4. */
function start(): Front {
  const [front] = startFronts()
  for (const ID of [1n, 2n, 3n, 4n]) front.call(Lease.method.leaseGrant, { ID, TTL: 600n })
  return front
}

function lock(front: Front, lease: bigint) {
  const call = front.open(Lock.method.lock).ask({ name, lease })
  front.world.run(20)
  return call
}

t.test('a lock goes to its waiters in turn, past those that are gone', async t => {
  const front = start()
  const calls = [1n, 2n, 3n, 4n].map(lease => lock(front, lease))
  calls[1]!.cancel()
  front.call(Lease.method.leaseRevoke, { ID: 3n })
  t.strictSame(front.keys(), ['n/1', 'n/4'])
  t.strictSame(
    calls.map(({ status }) => status),
    ['ok', undefined, undefined, undefined],
  )
  t.equal(lock(front, 1n).status, 'ok', 'the holder may ask again')
  front.call(Lock.method.unlock, { key: calls[0]!.answers[0]!.key })
  t.match(front.finish(calls[2]!).status, { code: 2, message: 'mutex: session is expired' })
  t.equal(keyOf(front.finish(calls[3]!).answers[0]!.key), 'n/4')
  t.match(front.member.v3.store.statistics, { watchers: 0, watchStreams: 0 })
  t.equal(lock(front, 9n).status, ERRORS.leaseNotFound)
})

t.test('a lock without a lease ends after a minute', async t => {
  const front = start()
  t.equal(lock(front, 0n).status, 'ok')
  const next = lock(front, 1n)
  front.world.run(59_000)
  t.equal(next.status, undefined)
  t.equal(front.finish(next).status, 'ok')
})

t.test('a call that is given up at once leaves no key, and takes none from the next call', async t => {
  const front = start()
  front.open(Lock.method.lock).ask({ name, lease: 1n }).cancel()
  front.world.run(20)
  t.strictSame(front.keys(), [])
  front.open(Lock.method.lock).ask({ name, lease: 1n }).cancel()
  t.equal(lock(front, 1n).status, 'ok')
  t.strictSame(front.keys(), ['n/1'])
})

t.test('a member that was cut off takes no lock that its caller has got elsewhere', async t => {
  const [leader, cut] = startFronts(['a', 'b', 'c']) as [Front, Front]
  const { world } = leader
  for (const ID of [1n, 2n, 3n]) leader.call(Lease.method.leaseGrant, { ID, TTL: 600n })
  const first = lock(leader, 1n)
  const givenUp = lock(cut, 2n)
  const last = lock(leader, 3n)
  world.loses = ({ from, to }) => [from, to].includes(cut.member.id)
  world.until('that the member misses its leader', () => cut.member.leader === '')
  givenUp.cancel()
  const again = lock(leader, 2n)
  leader.call(Lock.method.unlock, { key: first.answers[0]!.key })
  t.equal(leader.finish(again).status, 'ok')
  world.loses = () => false
  world.run(2000)
  t.strictSame([leader.keys(), last.status], [['n/2', 'n/3'], undefined])
})

t.test('a member that stops ends its waiters, and deletes their keys', async t => {
  const front = start()
  lock(front, 1n)
  const waiter = lock(front, 2n)
  front.services.close()
  front.world.run(20)
  t.equal(waiter.status, ERRORS.stopped)
  t.strictSame(front.member.v3.store.keysOf(2n), [])
  t.equal(front.member.v3.store.statistics.watchers, 0)
})

t.test('an observer sees each value of each leader', async t => {
  const front = start()
  const { campaign, leader, observe, proclaim, resign } = Election.method
  t.match(front.status(leader, { name }), { code: 2, message: 'election: no leader' })
  const observer = front.open(observe).ask({ name })
  front.world.run(20)
  const first = front.call(campaign, { name, lease: 1n, value: bytesOf('a') }).leader!
  const second = front.open(campaign).ask({ name, lease: 2n, value: bytesOf('x') })
  front.call(proclaim, { leader: first, value: bytesOf('b') })
  front.call(campaign, { name, lease: 1n, value: bytesOf('c') })
  t.match(front.call(leader, { name }).kv, { lease: 1n, version: 3n })
  t.equal(second.status, undefined)
  front.call(resign, { leader: first })
  t.equal(front.finish(second).status, 'ok')
  t.strictSame(
    observer.answers.map(({ kv }) => keyOf(kv!.value)),
    ['a', 'b', 'c', 'x'],
  )
  for (const rev of [first.rev, 0n])
    t.match(front.status(proclaim, { leader: { ...first, rev } }), {
      code: 2,
      message: 'election: not leader',
    })
  t.match(front.status(resign, {}), { code: 2, message: '"leader" field must be provided' })
  observer.cancel()
  t.equal(front.member.v3.store.statistics.watchers, 0)
})
