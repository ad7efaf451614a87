// One run of the simulation: a mesh is founded, suffers, heals, and is tried. The seed decides all of it.

import { DEFAULTS } from '../../../daemons/mesh/core/settings.ts'
import { DOOR_PORT } from '../../../daemons/mesh/core/types.ts'
import { Violation } from '../../sim/check/violation.ts'
import type { FaultCounts } from '../../sim/world/faults.ts'
import { powerOn } from './machines.ts'
import { ACTS, freeAddress } from './nemesis.ts'
import { heal, judgeNames, TRIALS } from './rest.ts'
import { type Machine, type MeshFault, World } from './world.ts'

export const ACTS_DEFAULT = 30
/** Most mistakes show in small clusters, which are far quicker to run. */
const SIZES = [2, 2, 3, 3, 3, 3, 4, 4, 4, 5, 5, 5, 6, 7, 10, 20]

export interface MeshRequest {
  readonly seed: number
  readonly acts?: number | undefined
  /** Without it, the seed chooses from 2 to 20. */
  readonly machines?: number | undefined
  readonly verbose?: ((line: string) => void) | undefined
}

export interface MeshOutcome {
  readonly seed: number
  readonly machines: number
  readonly events: number
  readonly worldMs: number
  readonly traceHash: number
  readonly faults: FaultCounts<MeshFault>
  readonly violation:
    | { readonly checker: string; readonly message: string; readonly story: string[] }
    | undefined
}

/** `runMesh` runs one seed. An exception of the core counts as a violation. */
export function runMesh({ seed, acts = ACTS_DEFAULT, machines, verbose }: MeshRequest): MeshOutcome {
  const world = new World(seed, verbose)
  const { random, schedule, faults, story } = world
  const count = machines ?? random.pick(SIZES)
  let violation: MeshOutcome['violation']
  try {
    found(world, count)
    const chosen = ACTS.filter(() => random.chance(0.6))
    const pauseMs = random.pick([300, 3000, 8000])
    for (let act = 0; act < acts && chosen.length > 0; act++) {
      world.pass(random.exponential(pauseMs))
      random.pick(chosen)(world, random.pick(world.machines))
    }
    heal(world)
    judgeNames(world)
    random.pick(TRIALS)(world, random.pick(world.members))
  } catch (error) {
    violation =
      error instanceof Violation
        ? { checker: error.checker, message: error.message, story }
        : { checker: 'exception', message: String((error as Error).stack), story }
  }
  const { events, traceHash } = schedule
  return { seed, machines: count, events, worldMs: world.nowMs, traceHash, faults, violation }
}

function found(world: World, count: number): void {
  const { random, machines } = world
  const secret = world.hex()
  const guard = random.chance(0.25) ? 'later' : 'now'
  const natRate = random.pick([0, 0, 0.4, 1])
  const total = count + random.below(2)
  for (let index = 0; index < total; index++) {
    const forward = random.chance(0.3) ? `198.51.100.${index}` : undefined
    const nat = index > 0 && random.chance(natRate) ? { forward } : undefined
    const endpoint = nat?.forward === undefined ? null : `${nat.forward}:${DOOR_PORT}`
    const role = index < count ? 'member' : 'stranger'
    const others = machines.filter(() => random.chance(2 / count)).map(machine => machine.address)
    const machine: Machine = {
      name: `core-${index}`,
      address: freeAddress(world),
      nat,
      side: 0,
      clockOffsetMs: 0,
      settings: { ...DEFAULTS, secret: role === 'member' ? secret : world.hex(), guard, endpoint },
      secrets: new Set(),
      seeds: ['core-0', ...others],
      key: world.newKey(),
      disk: undefined,
      kernel: undefined,
      daemon: undefined,
      block: undefined,
      containers: [],
      report: {},
      role,
    }
    machines.push(machine)
    world.after(random.below(3000), undefined, () => powerOn(world, machine))
  }
  world.pass(random.pick([3000, 10_000]))
}
