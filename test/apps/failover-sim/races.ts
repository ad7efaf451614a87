// One story, played again for each of its steps with each fault at that step.

import type { Machine } from './machine.ts'
import { calm } from './run.ts'
import { MINUTE } from './time.ts'
import { Violation, World } from './world.ts'

const set = (world: World, changes: object) => (world.settings = { ...world.settings, ...changes })

/** The minutes of each part, and what begins it. `a` is the home. */
const STORY: Record<string, [number, (world: World) => void]> = {
  set: [0.7, world => set(world, { on: 'c' })],
  change: [0.5, world => set(world, { on: 'b' })],
  off: [0.3, world => set(world, { waitMs: 0 })],
  on: [0.7, world => set(world, { waitMs: 3 * MINUTE })],
  cut: [5, world => world.isolate(world.machineOf('a'))],
}

/** What happens to the machine that takes the step. */
const BLOWS: Record<string, (world: World, machine: Machine) => void> = {
  nothing() {},
  kill(_, machine) {
    machine.killAppd()
    machine.startAppd()
  },
  reboot(_, machine) {
    machine.powerOff()
    machine.powerOn()
  },
  'fall back'(_, machine) {
    machine.powerOff()
    machine.powerOn(true)
  },
  stall: (world, machine) => pause(world, machine, 0.5),
  pause: (world, machine) => pause(world, machine, 5),
}

/** What the home reaches from that step on. */
const NETWORKS: Record<string, (world: World) => void> = {
  'as before'() {},
  nobody: world => link(world, ''),
  'only b': world => link(world, 'b'),
  'only c': world => link(world, 'c'),
  'only etcd': world => link(world, 'e'),
  'all for a moment': world => linkFor(world, 28_000),
  'all for a minute': world => linkFor(world, MINUTE),
}

/** `allRaces` names each race as `PART: MACHINE STEP / BLOW / NETWORK`. The start of most steps is the end of another. */
export async function allRaces(): Promise<string[]> {
  const steps = new Set<string>()
  await tell(new World(1, { size: 5 }), (_, step) => !steps.add(step))
  return [...steps]
    .filter(step => /: [ab] /.test(step) && !/before (?!write|plan)/.test(step))
    .flatMap(step =>
      Object.keys(BLOWS).flatMap(blow => Object.keys(NETWORKS).map(net => `${step} / ${blow} / ${net}`)),
    )
}

/** `playRace` lets the fault last beyond the wait, and returns the first violation. */
export async function playRace(race: string): Promise<Violation | undefined> {
  const [at, blow, network] = race.split(' / ')
  const world = new World(1, { size: 5 })
  try {
    const hasStruck = await tell(world, (machine, step) => {
      if (step !== at) return false
      world.note(race)
      BLOWS[blow]!(world, machine)
      NETWORKS[network]!(world)
      return true
    })
    if (!hasStruck) world.fail('story', `it has no step ${at}`)
    set(world, { waitMs: 3 * MINUTE })
    await world.pass(7)
    // The worst moment for a former home to ask for a grant: the backup machine has only its disk to go by.
    world.isEtcdDown = true
    world.cuts.clear()
    BLOWS.kill!(world, world.machineOf('b'))
    await world.pass(0.5)
    await calm(world)
    return undefined
  } catch (error) {
    if (error instanceof Violation) return error
    throw error
  }
}

/** `tell` ends the story as soon as `strike` returns true, and tells whether it has. */
async function tell(world: World, strike: (machine: Machine, step: string) => boolean): Promise<boolean> {
  let hasStruck = false
  for (const [part, [minutes, begin]] of Object.entries(STORY)) {
    world.onStep = (machine, step) => {
      if (hasStruck) return
      // A fault makes steps of its own.
      hasStruck = true
      hasStruck = strike(machine, `${part}: ${machine.name} ${step}`)
    }
    begin(world)
    if (await world.pass(minutes, () => hasStruck)) break
  }
  return hasStruck
}

function pause(world: World, { hardware }: Machine, minutes: number): void {
  hardware.pause(true)
  world.time.after(minutes * MINUTE, () => hardware.resume())
}

/** `e` is etcd's leader while it has a majority. */
function link(world: World, names: string): void {
  world.isolate(world.machineOf('a'))
  for (const name of names) for (const way of [`a ${name}`, `${name} a`]) world.cuts.delete(way)
}

function linkFor(world: World, ms: number): void {
  link(world, 'bcde')
  world.time.after(ms, () => link(world, ''))
}
