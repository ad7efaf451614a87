import type { HealthBody, MachineFacts, MachinesBody } from '../apps/machines.ts'
import { APPS_UNIT, homeUnit } from '../apps/names.ts'
import type { AppsBody } from '../apps/shapes.ts'
import type { Report } from '../fixes/report.ts'
import { DRAINED_KEY } from '../fleet/drain.ts'
import type { MachineBody, UnitBody, UnitStateBody } from '../fleet/shapes.ts'

/** Machines may come and go for weeks while one dashboard runs. */
const GONE_MAX = 100
const ID_DIGITS = 8

export interface Away {
  why: string
  /** Milliseconds since 1970. */
  since: number
}

interface Gone extends MachineBody {
  since: number
  facts?: MachineFacts | undefined
  name?: string | undefined
  /** The last list that the mesh gave lacked it. */
  isRemoved?: boolean | undefined
}

/** `Seen` is all that the dashboard, or the sender of alerts, has learned of the cluster. */
export interface Seen {
  place: string
  /** fleet cannot be read; `what` names the part that is to blame. */
  away?: (Away & { what: string }) | undefined
  machines: MachineBody[]
  units: UnitBody[]
  states: UnitStateBody[]
  /** fleet forgets a machine that dies. These were up at an earlier poll. */
  gone: Gone[]
  /** Absent before appd's first answer, and while it is away. */
  apps?: AppsBody | undefined
  appdAway?: Away | undefined
  /** The names of machines that have gone stay here. */
  listing?: MachinesBody | undefined
  /** Absent for an appd of an older release. */
  health?: HealthBody | undefined
  /** By what the page has to do without, why appd has failed to tell it. */
  unread?: Map<string, string>
  facts: Map<string, { facts?: MachineFacts | undefined; away?: Away | undefined }>
}

/** `nothingSeen` returns the state before the first answer. */
export function nothingSeen(place: string): Seen {
  return { place, machines: [], units: [], states: [], gone: [], facts: new Map() }
}

/** `goneAfter` returns the machines that are gone once fleet lists these. `seen` is of the poll before. */
export function goneAfter(seen: Seen, machines: readonly MachineBody[], now: number): Seen['gone'] {
  const up = seen.machines.map(
    (machine): Gone => ({ ...machine, since: now, facts: seen.facts.get(machine.id)?.facts }),
  )
  return [...seen.gone, ...up]
    .filter(old => !machines.some(({ id }) => id === old.id))
    .slice(-GONE_MAX)
    .map(old => ({ ...old, name: knownName(seen, old.id), isRemoved: isRemoved(seen, old) }))
}

/** `isRemoved` tells whether a machine has left for good. Only the mesh's list says so. */
export function isRemoved({ health }: Seen, gone: Gone): boolean {
  return health?.mesh?.every(({ id }) => id !== gone.id) ?? gone.isRemoved ?? false
}

/** `nameOf` returns a machine's host name. fleet knows none, so without appd it is the start of the ID. */
export function nameOf(seen: Seen, id: string): string {
  return knownName(seen, id) ?? id.slice(0, ID_DIGITS)
}

function knownName({ listing, apps, health, gone }: Seen, id: string): string | undefined {
  return (
    listing?.names[id] ??
    apps?.apps.find(({ home }) => home?.id === id)?.home?.name ??
    health?.mesh?.find(member => member.id === id)?.name ??
    gone.find(machine => machine.id === id)?.name
  )
}

/** `isUp` tells whether fleet lists a machine. */
export function isUp({ machines }: Seen, id: string): boolean {
  return machines.some(machine => machine.id === id)
}

/** `isMachineId` tells a machine from a person, who may take the reboot lock under any name. */
export function isMachineId(holder: string): boolean {
  return /^[0-9a-f]{32}$/.test(holder)
}

/** `lockHolderOf` returns the ID of a machine that holds the reboot lock, if one does. */
export function lockHolderOf({ listing }: Seen): string | undefined {
  return listing?.lockHolders.find(isMachineId)
}

/** `restartingOf` returns the IDs of the machines that hold the reboot lock, or were drained before they went. */
export function restartingOf({ listing, gone }: Seen): string[] {
  const drained = gone.filter(({ metadata }) => metadata?.[DRAINED_KEY] !== undefined)
  return [...(listing?.lockHolders ?? []), ...drained.map(({ id }) => id)]
}

/** `reportOf` returns the builder's report, if there is one that can be read. */
export function reportOf({ listing }: Seen): Report | undefined {
  return listing?.report === 'unreadable' ? undefined : listing?.report
}

/** `isBuilder` tells whether a machine makes the cluster's releases. */
export function isBuilder(seen: Seen, id: string): boolean {
  return reportOf(seen)?.builder === nameOf(seen, id)
}

/** `versionsOf` returns by ID the versions of the machines that are up and have answered; `''` if the answer has none. */
export function versionsOf({ machines, facts }: Seen): Map<string, string> {
  return new Map(
    machines.flatMap(({ id }) => {
      const answer = facts.get(id)?.facts
      return answer === undefined ? [] : [[id, answer.version ?? ''] as const]
    }),
  )
}

/** `helpersOf` names the units that appd keeps for its own ends. The page neither lists nor counts them. */
export function helpersOf({ apps }: Seen): Set<string> {
  return new Set(apps?.apps.flatMap(({ name }) => [APPS_UNIT, homeUnit(name)]))
}
