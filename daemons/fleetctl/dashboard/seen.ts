import type { MachineFacts, MachinesBody } from '#lib/apps/machines.ts'
import { APPS_UNIT, homeUnit } from '#lib/apps/names.ts'
import type { AppsBody } from '#lib/apps/shapes.ts'
import type { MachineBody, UnitBody, UnitStateBody } from '#lib/fleet/shapes.ts'

/** Machines may come and go for weeks while one dashboard runs. */
const GONE_MAX = 100
const ID_DIGITS = 8

export interface Away {
  why: string
  /** Milliseconds since 1970. */
  since: number
}

/** `Seen` is all that fleetctl has learned of the cluster. */
export interface Seen {
  place: string
  /** fleet cannot be read; `what` names the part that is to blame. */
  away?: (Away & { what: string }) | undefined
  machines: MachineBody[]
  units: UnitBody[]
  states: UnitStateBody[]
  /** fleet forgets a machine that dies. These were up while the dashboard ran. */
  gone: (MachineBody & { since: number; facts?: MachineFacts | undefined })[]
  /** Absent before appd's first answer, and while it is away. */
  apps?: AppsBody | undefined
  appdAway?: Away | undefined
  /** The names of machines that have gone stay here. */
  listing?: MachinesBody | undefined
  facts: Map<string, { facts?: MachineFacts | undefined; away?: Away | undefined }>
}

/** `nothingSeen` returns the state before the first answer. */
export function nothingSeen(place: string): Seen {
  return { place, machines: [], units: [], states: [], gone: [], facts: new Map() }
}

/** `goneAfter` returns the machines that are gone once fleet lists these. */
export function goneAfter(seen: Seen, machines: readonly MachineBody[], now: number): Seen['gone'] {
  return [
    ...seen.gone,
    ...seen.machines.map(machine => ({ ...machine, since: now, facts: seen.facts.get(machine.id)?.facts })),
  ]
    .filter(old => !machines.some(({ id }) => id === old.id))
    .slice(-GONE_MAX)
}

/** `nameOf` returns a machine's host name. fleet knows none, so without appd it is the start of the ID. */
export function nameOf({ listing, apps }: Seen, id: string): string {
  return (
    listing?.names[id] ?? apps?.apps.find(({ home }) => home?.id === id)?.home?.name ?? id.slice(0, ID_DIGITS)
  )
}

/** `helpersOf` names the units that appd keeps for its own ends. The page neither lists nor counts them. */
export function helpersOf({ apps }: Seen): Set<string> {
  return new Set(apps?.apps.flatMap(({ name }) => [APPS_UNIT, homeUnit(name)]))
}
