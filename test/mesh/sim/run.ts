// One run of the simulation: a mesh is founded, suffers, heals, and is tried. The seed decides all of it.

import { addressOf, spanOf } from '../../../daemons/mesh/core/address.ts'
import { decodeRoster, firstRoster } from '../../../daemons/mesh/core/roster.ts'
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
/** Founding costs a knock for each pair. A larger mesh is therefore one that comes back after a power cut, and grows. */
const FOUNDERS_MAX = 50
const NEWCOMERS = 5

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
  if (count > FOUNDERS_MAX) remember(machines.slice(0, count - NEWCOMERS))
  world.pass(random.pick([3000, 10_000]))
}

/** `remember` gives machines the disks that they would have after founding a mesh. */
function remember(machines: readonly Machine[]): void {
  const members = machines.map(({ key, address, name, settings: { endpoint } }, index) => {
    const block = `${addressOf(spanOf(DEFAULTS.range).first + 2048 * (index + 1))}/21`
    return { key, serial: 1, addresses: [address], name, machine: name, endpoint, block, guest: false }
  })
  const roster = decodeRoster(
    { ...firstRoster(machines[0]!.settings.secret, members[0]!), members },
    'roster',
  )
  const doors = machines.flatMap(({ key, address, nat, settings: { endpoint } }) =>
    nat !== undefined && endpoint === null ? [] : [[key, endpoint ?? `${address}:${DOOR_PORT}`]],
  )
  for (const machine of machines)
    machine.disk = { key: machine.key, roster, endpoints: Object.fromEntries(doors) }
}
