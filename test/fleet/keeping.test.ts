// These tests check who keeps unit states alive. The leader does if every daemon supports that. Otherwise each machine
// renews its own, as daemons of the original do.

import t from 'tap'
import { FleetNode } from '../../daemons/fleet/node.ts'
import { type FleetOptions, TestFleet, type TestMachine } from './lib/fleet.ts'
import { isKeptWord, wordsOf } from './lib/words.ts'

const UNIT = '[Service]\nExecStart=/bin/sleep 1\n'
const GLOBAL = `${UNIT}\n[X-Fleet]\nGlobal=true\n`
const TTL_MS = 30_000
/** After `CALM_MS`, all daemons have supported kept states for long enough, and every machine knows it. */
const CALM_MS = 80_000
/** The leader, what it keeps, and the machines have gone their ways. */
const GONE_MS = 35_000
const UNITS = 12

/** Machines with some units, of which one is global, that have settled. */
async function fleetOf(ids: readonly string[], options: FleetOptions = {}): Promise<TestFleet> {
  const f = new TestFleet(options)
  for (const id of ids) f.add(id)
  for (let n = 1; n <= UNITS; n++) await f.put(`u@${n}.service`, UNIT, 'launched')
  await f.put('g.service', GLOBAL, 'launched')
  t.ok(await f.untilRuns({ [`u@${UNITS}.service`]: 1, 'g.service': ids.length }))
  await f.clock.advance(CALM_MS)
  return f
}

const words = (f: TestFleet): Set<string> => new Set(wordsOf(f).map(({ text }) => text))
const areKept = (f: TestFleet): boolean => wordsOf(f).every(isKeptWord)
const areRenewed = (f: TestFleet): boolean => wordsOf(f).every(({ lifeMs }) => lifeMs > 0 && lifeMs <= TTL_MS)
/** `all` counts one state for each unit and machine, and one launch marker for each unit but the global one. */
const all = (machines: number): number => 2 * UNITS + machines
const leaderOf = (f: TestFleet): TestMachine =>
  [...f.machines.values()].find(({ node }) => node?.engine?.isLeader)!
const followerOf = (f: TestFleet): TestMachine =>
  [...f.machines.values()].find(({ node }) => node?.engine?.isLeader === false)!
const requestsIn = async (f: TestFleet, ms: number): Promise<number> => {
  const count = (): number => [...f.etcd.requests.values()].reduce((sum, one) => sum + one, 0)
  const before = count()
  await f.clock.advance(ms)
  return count() - before
}

t.test('where all understand it, no machine renews what it says', async t => {
  const f = await fleetOf(['a', 'b', 'c'])
  t.teardown(() => f.close())
  t.equal(words(f).size, all(3))
  t.ok(areKept(f))
  t.ok(f.etcd.lifeOf(f.keys.states)! <= TTL_MS, 'their directory ends when nobody leads')
  const few = await requestsIn(f, 600_000)
  for (let n = 1; n <= 5 * UNITS; n++) await f.put(`more@${n}.service`, UNIT, 'launched')
  await f.clock.advance(CALM_MS)
  const many = await requestsIn(f, 600_000)
  t.ok(many <= few + 5, `${few} requests in ten minutes, and with six times the units ${many}`)
  await f.setDesired('u@1.service', 'loaded')
  await f.clock.advance(2_000)
  t.match(
    f.etcd.peek(f.keys.state('u@1.service', f.etcd.peek(f.keys.jobKey('u@1.service', 'target'))!)),
    'dead',
  )
  t.equal(f.etcd.peek(f.keys.jobKey('u@1.service', 'job-state')), undefined)
})

t.test('a daemon that does not understand it comes and goes', async t => {
  const f = await fleetOf(['a', 'b'])
  t.teardown(() => f.close())
  t.ok(areKept(f))
  const calls = [...f.machines.values()].map(({ systemd }) => systemd.calls.length)
  const older = f.add('old', { isOlder: true })
  await f.clock.advance(5_000)
  t.ok(areRenewed(f), 'each machine renews what it says')
  t.equal(words(f).size, all(3))
  for (const life of [TTL_MS, TTL_MS, TTL_MS]) {
    await f.clock.advance(life)
    t.ok(areRenewed(f) && words(f).size === all(3), 'and goes on with it')
  }
  t.equal(f.etcd.lifeOf(f.keys.states), Number.POSITIVE_INFINITY, 'the directory has no end')
  t.match(f.etcd.peek(f.keys.legacyState('u@1.service')), 'running', 'also where daemons of old look')
  // The original takes back its state of a global unit with those of all others.
  await f.pass(f.client.keys.delete(f.keys.statesOf('g.service'), { recursive: true }))
  await f.clock.advance(TTL_MS)
  t.equal(words(f).size, all(3), 'and they say it again')
  await f.stop(older)
  await f.clock.advance(30_000)
  t.ok(areRenewed(f), 'it may only be restarted')
  await f.clock.advance(CALM_MS)
  t.ok(areKept(f))
  t.equal(words(f).size, all(2))
  const after = [...f.machines.values()].slice(0, 2).map(({ systemd }) => systemd.calls.length)
  t.strictSame(after, calls, 'no unit was touched')
})

t.test('what a lost machine has said goes with it', async t => {
  for (const pick of [leaderOf, followerOf]) {
    const f = await fleetOf(['a', 'b', 'c'])
    const lost = pick(f)
    await f.kill(lost)
    await f.clock.until(() => f.etcd.peek(f.keys.machineObject(lost.id)) === undefined, TTL_MS + 1_000)
    await f.clock.advance(15_000)
    t.strictSame(
      [...words(f)].filter(word => word.endsWith(lost.id)),
      [],
    )
    t.equal(words(f).size, all(2), 'the others say what runs on them')
    await f.close()
  }
})

t.test('what all have said goes when nobody is left', async t => {
  const f = await fleetOf(['a', 'b'])
  t.teardown(() => f.close())
  for (const machine of f.machines.values()) await f.kill(machine)
  await f.clock.advance(GONE_MS)
  t.strictSame(f.etcd.names(f.keys.states), [])
  t.equal(f.etcd.peek(f.keys.keeping), undefined)
  // A daemon that does not support kept states finds no stale ones.
  f.add('old', { isOlder: true })
  await f.clock.advance(60_000)
  t.strictSame(
    [...words(f)].filter(word => !word.includes('launched') && !word.endsWith(' old')),
    [],
  )
})

t.test('an engine leads that does not understand it', async t => {
  const f = await fleetOf(['a', 'b', 'c'], {
    build: options => new FleetNode({ ...options, disableEngine: options.machineId !== 'a' }),
  })
  t.teardown(() => f.close())
  const calls = [...f.machines.values()].map(({ systemd }) => systemd.calls.length)
  // Nobody tells the others, or takes away what is left.
  const leader = leaderOf(f)
  await f.kill(leader)
  leader.isOlder = true
  f.start(leader)
  const wordsOfOthers = (): string[] => [...words(f)].filter(word => !word.endsWith(leader.id))
  const before = wordsOfOthers()
  await f.clock.advance(GONE_MS + 5_000)
  t.ok(areRenewed(f))
  t.strictSame(wordsOfOthers(), before, 'nothing is missing')
  // The older daemon publishes its states again at its next renewal.
  await f.clock.advance(TTL_MS)
  t.equal(words(f).size, all(3))
  t.strictSame(
    [...f.machines.values()].map(({ systemd }) => systemd.calls.length),
    calls,
  )
})

t.test('a daemon takes back what the one before it has said, and says what is missing', async t => {
  const f = await fleetOf(['a', 'b'])
  t.teardown(() => f.close())
  const a = f.machines.get('a')!
  const [gone, other] = [...f.machines.get('a')!.systemd.running].filter(name => name !== 'g.service')
  await f.kill(a)
  await f.setDesired(gone!, 'inactive')
  f.etcd.remove(f.keys.state(other!, 'a'))
  await f.clock.advance(5_000)
  t.ok(words(f).has(`${gone} on a`))
  f.start(a)
  await f.clock.advance(10_000)
  t.notOk(words(f).has(`${gone} on a`))
  t.notOk(words(f).has(`${gone} launched by a`))
  t.ok(words(f).has(`${other} on a`))
})

t.test('a store that was away, and one that was wiped', async t => {
  const f = await fleetOf(['a', 'b', 'c'])
  t.teardown(() => f.close())
  for (const downMs of [10_000, 25_000, 120_000]) {
    f.etcd.isDown = true
    await f.clock.advance(downMs)
    f.etcd.isDown = false
    await f.clock.advance(30_000)
    t.equal(words(f).size, all(3), `after ${downMs / 1000} s`)
    await f.clock.advance(CALM_MS)
    t.ok(areKept(f))
  }
  f.etcd.wipe()
  await f.clock.advance(60_000)
  await f.put('new.service', UNIT, 'launched')
  t.ok(await f.untilRuns({ 'new.service': 1, 'u@1.service': 0 }))
  await f.clock.advance(CALM_MS)
  t.equal(words(f).size, 2)
  t.ok(areKept(f))
})

t.test('a machine that is cut off', async t => {
  const f = await fleetOf(['a', 'b', 'c'])
  t.teardown(() => f.close())
  const cut = followerOf(f)
  cut.link!.isCut = true
  await f.clock.advance(70_000)
  t.strictSame(
    [...words(f)].filter(word => word.endsWith(cut.id)),
    [],
  )
  cut.link!.isCut = false
  await f.clock.advance(30_000)
  t.ok(words(f).has(`g.service on ${cut.id}`))
  t.equal(words(f).size, all(3))
  t.ok(areKept(f))
})
