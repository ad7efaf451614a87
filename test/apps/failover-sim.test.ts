// Failover in simulation: the stories that the manual tells, some races, and a few storms.

import t from 'tap'
import { FAILOVER_BUGS } from '../lib/planted/failover.ts'
import { playRace } from './failover-sim/races.ts'
import { runSeed } from './failover-sim/run.ts'
import { MINUTE } from './failover-sim/time.ts'
import { World } from './failover-sim/world.ts'

const SEEDS = 4

/** `a` is the home, and `b` its backup machine. The clocks are right. */
async function fenced(size = 3) {
  const world = new World(1, { size, drift: 0 })
  await world.pass(2)
  const [a, b, c] = world.machines
  const minutesUntil = async (holds: () => boolean, most = 30) => {
    const from = world.time.now
    return (await world.pass(most, holds)) ? (world.time.now - from) / MINUTE : Number.POSITIVE_INFINITY
  }
  return { world, a, b, c, minutesUntil }
}
const within = (t, minutes: number, least: number, most: number, name: string) =>
  t.ok(minutes >= least && minutes <= most, `${name} after ${minutes.toFixed(2)} minutes`)

t.test('a home that is cut off freezes, and then the backup machine takes over', async t => {
  const { world, a, b, minutesUntil } = await fenced()
  world.isolate(a)
  within(t, await minutesUntil(() => !a.runs), 2, 2.3, 'frozen')
  within(t, await minutesUntil(() => world.failovers === 1), 1.3, 1.8, 'the head')
  within(t, await minutesUntil(() => b.runs), 0, 1, 'the app')
  world.heal()
  await world.pass(10)
  t.strictSame(
    [world.running, a.memory.hasContainer, world.failovers],
    [['b'], false, 1],
    'it never moves back',
  )
})

for (const [name, fault] of Object.entries({
  'the loss of the quorum': ({ world }) => (world.isEtcdDown = true),
  'the loss of the backup machine': ({ b }) => b.powerOff(),
  'a cut between the home and its backup machine': ({ world }) => world.cuts.add('a b').add('b a'),
  'a home that reaches only its backup machine': ({ world }) => world.cuts.add('a c').add('c a'),
  'a reboot of the backup machine without a quorum'({ world, b }) {
    world.isEtcdDown = true
    b.powerOff()
    world.time.after(MINUTE, () => b.powerOn())
  },
}))
  t.test(`${name} stops and moves nothing`, async t => {
    const scene = await fenced()
    fault(scene)
    t.equal(
      await scene.minutesUntil(() => !scene.a.runs || scene.world.failovers > 0, 10),
      Number.POSITIVE_INFINITY,
    )
  })

t.test('a home that returns within the wait runs the app on', async t => {
  for (const leave of [(world, a) => world.isolate(a), (_, a) => a.powerOff(), (_, a) => a.killAppd()]) {
    const { world, a } = await fenced()
    leave(world, a)
    await world.pass(2.8)
    t.strictSame(world.running, [])
    world.heal()
    await world.pass(6)
    t.strictSame([world.running, world.failovers], [['a'], 0])
  }
})

t.test('after an outage of the whole network the home goes first', async t => {
  const { world, a, b } = await fenced()
  for (const machine of world.machines) world.isolate(machine)
  await world.pass(10)
  world.cuts.clear()
  world.isolate(a)
  await world.pass(0.6)
  world.heal()
  await world.pass(5)
  t.strictSame([a.runs, b.runs, world.failovers], [true, false, 0])
})

t.test('a home with the reboot lock has 20 minutes', async t => {
  const { world, a, minutesUntil } = await fenced()
  world.isLocked = true
  a.powerOff()
  within(t, await minutesUntil(() => world.failovers === 1), 20, 21, 'the failover')
})

t.test('a home that has fallen back to an older release is not taken over', async t => {
  const { world, a } = await fenced()
  a.powerOff()
  a.powerOn(true)
  await world.pass(1)
  world.isolate(a)
  await world.pass(10)
  t.strictSame([world.running, world.lease.lease.state], [['a'], 'doubted'])
})

t.test(
  'a backup machine that has fallen back ends the fence, so that the loss of the quorum stops nothing',
  async t => {
    const { world, b } = await fenced()
    b.powerOff()
    b.powerOn(true)
    await world.pass(1)
    world.isEtcdDown = true
    await world.pass(10)
    t.strictSame([world.running, world.lease.lease.why], [['a'], 'b runs a release without failover'])
  },
)

t.test('a backup machine with a full disk does not take over, since it could not remember that', async t => {
  const { world, a, b, minutesUntil } = await fenced()
  b.isDiskFull = true
  a.powerOff()
  await world.pass(10)
  t.equal(world.failovers, 0)
  b.isDiskFull = false
  within(t, await minutesUntil(() => b.runs), 0, 4, 'the app')
})

t.test('the races at which a planted mistake shows', async t => {
  for (const race of new Set(FAILOVER_BUGS.map(({ race }) => race)))
    t.equal((await playRace(race))?.message, undefined, race)
})

t.test(`${SEEDS} storms`, async t => {
  for (let seed = 1; seed <= SEEDS; seed++)
    t.equal((await runSeed(seed)).violation?.message, undefined, `seed ${seed}`)
})
