// One run: faults at random times and at the steps of the protocol, and then a calm in which the app must be back.

import type { Machine } from './machine.ts'
import { MINUTE } from './time.ts'
import { Violation, World } from './world.ts'

const ROUNDS = 2
/** The wait, at a slow clock, and the model's restore. */
const BACK_MINUTES_MAX = 6
/** Races are at the steps that are rare, so a fault there is likelier. */
const RARE = /revoked|released|doubted|plan|write head|refusals|touch|record|remove/

const LOSSES = [
  'isolate',
  'isolate',
  'isolate',
  'cut links',
  'split',
  'pause',
  'kill appd',
  'cut the power',
  'leave only the backup machine',
]

/** Each gets the machine at whose step it comes, or the home, its backup machine or any. */
const NEMESES: Record<string, (world: World, machine: Machine) => void> = {
  isolate: (world, machine) => world.isolate(machine),
  'cut links'(world) {
    world.cuts.clear()
    const part = world.random()
    for (const from of world.machines)
      for (const to of world.machines) if (world.random() < part / 2) world.cuts.add(`${from.id} ${to.id}`)
  },
  split(world) {
    world.cuts.clear()
    const side = new Set(world.machines.filter(() => world.random() < 0.5))
    for (const a of world.machines)
      for (const b of world.machines) if (side.has(a) !== side.has(b)) world.cuts.add(`${a.id} ${b.id}`)
  },
  'link for a moment'(world, machine) {
    const cuts = [...world.cuts]
    world.cuts.clear()
    world.time.after(world.random() * 30_000, () => {
      if (world.isCalm) return
      for (const cut of cuts) world.cuts.add(cut)
      if (world.random() < 0.3) world.isolate(machine)
    })
  },
  'leave only the backup machine'(world) {
    const pair = [world.home.id, world.settings.on]
    world.cuts.clear()
    world.isolate(world.home)
    for (const [from, to] of [pair, pair.toReversed()]) world.cuts.delete(`${from} ${to}`)
  },
  'mend the network': world => world.cuts.clear(),
  'lose the quorum': world => (world.isEtcdDown = true),
  'lose the quorum, and mend the network'(world) {
    world.isEtcdDown = true
    world.cuts.clear()
  },
  pause(world, machine) {
    machine.hardware.pause(world.random() < 0.5)
    world.time.after(world.random() ** 2 * 8 * MINUTE, () => machine.hardware.resume())
  },
  'kill appd': (_, machine) => machine.killAppd(),
  'restart appd'(_, machine) {
    machine.killAppd()
    machine.startAppd()
  },
  'cut the power': (_, machine) => machine.powerOff(),
  reboot(_, machine) {
    machine.powerOff()
    machine.powerOn()
  },
  'fill the disk': (_, machine) => (machine.isDiskFull = true),
  'change the backup machine'(world) {
    world.settings = {
      ...world.settings,
      on: world.pick(world.machines.filter(one => one !== world.home)).id,
    }
  },
  'switch failover'(world) {
    world.settings = { ...world.settings, waitMs: 0 }
    world.time.after(
      world.random() * MINUTE,
      () => (world.settings = { ...world.settings, waitMs: 3 * MINUTE }),
    )
  },
  heal: world => world.heal(),
}

/** `runSeed` returns the number of failovers, or the first violation. */
export async function runSeed(seed: number): Promise<{ failovers: number; violation?: Violation }> {
  const world = new World(seed, { size: seed % 4 === 0 ? 5 : 3 })
  try {
    await storm(world)
    await calm(world)
    return { failovers: world.failovers }
  } catch (error) {
    if (!(error instanceof Violation)) throw error
    return { failovers: world.failovers, violation: error }
  }
}

async function storm(world: World): Promise<void> {
  // Each run has a climate of its own, since a few kinds of faults meet more often than all.
  const kinds = Object.keys(NEMESES).filter(kind => kind === 'isolate' || world.random() < 0.4)
  const chances = { rare: world.pick([0, 0.1, 0.3]), usual: world.pick([0, 0.001, 0.005]) }
  Object.assign(world, {
    loss: world.pick([0, 0, 0.02, 0.2]),
    failure: world.pick([0, 0.3]),
    planMs: world.random() * 30_000,
  })
  const strike = (machine: Machine, kind = world.pick(kinds), at = ''): void => {
    world.note(`${kind}: ${machine.name} ${at}`)
    NEMESES[kind]!(world, machine)
  }
  world.onStep = (machine, step) => {
    if (world.isCalm || world.random() >= (RARE.test(step) ? chances.rare : chances.usual)) return
    do strike(world.random() < 0.7 ? machine : world.home, undefined, step)
    while (world.random() < 0.5)
  }
  const anyone = () =>
    world.pick([world.home, world.machineOf(world.settings.on), world.pick(world.machines)])
  for (let round = 0; round < ROUNDS; round++) {
    await world.pass(0.5 + world.random())
    if (world.random() < 0.1) await fallBack(world, anyone())
    while (world.random() < 0.5) {
      strike(anyone())
      await world.pass(world.random() * 0.3)
    }
    // The home is lost, and further faults come before, around and after the end of the wait.
    strike(world.home, world.pick(LOSSES))
    for (let minutes = 0; minutes < 6;) {
      const pause = 3 * world.random()
      minutes += pause
      await world.pass(pause)
      if (world.random() < (minutes < 3 ? 0.3 : 0.9)) strike(anyone())
    }
    await world.pass(0.5)
    strike(anyone(), 'heal')
  }
}

/** A fall-back is noticed only by a machine that sees the boot, so it comes in a minute without other faults. */
async function fallBack(world: World, machine: Machine): Promise<void> {
  const { loss } = world
  Object.assign(world, { isCalm: true, loss: 0 })
  for (const one of world.machines) if (one.isOlder) one.powerOff()
  world.heal()
  await world.pass(3)
  world.note(`fall back: ${machine.name}`)
  machine.powerOff()
  machine.powerOn(true)
  await world.pass(1)
  Object.assign(world, { isCalm: false, loss })
}

/** `calm` ends all faults, and then the home's life. The app must be back after each. */
export async function calm(world: World): Promise<void> {
  Object.assign(world, { isCalm: true, loss: 0, failure: 0 })
  world.note('calm')
  for (const machine of world.machines) if (machine.isOlder) machine.powerOff()
  world.heal()
  const isBack = () => world.app.head.phase === 'running' && world.home.runs
  // A failover may have been under way. This is also more than a day of the calendar.
  await world.pass(3)
  if (!isBack()) world.fail('back', 'the app does not run in a healthy cluster')
  await world.pass(1)
  const [home, failovers] = [world.home, world.failovers]
  world.note(`${home.name} dies`)
  home.powerOff()
  if (!(await world.pass(BACK_MINUTES_MAX, isBack))) world.fail('back', 'the app has not failed over')
  home.powerOn()
  await world.pass(1)
  if (!isBack() || home.memory.hasContainer || world.failovers !== failovers + 1)
    world.fail('back', 'the former home has come back')
  await world.pass(0)
}
