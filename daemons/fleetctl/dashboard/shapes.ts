/*
 * fleetctl sends these to its page. Each request has the token in `TOKEN_HEADER`. An error is `{error}`, with a
 * status or as the end of a stream. A stream is one JSON after another, each on a line; an empty line is a heartbeat.
 *
 *   GET /api/overview                    a stream of Overview: at once, and after each change
 *   GET /api/unit?unit=NAME              UnitDetails
 *   GET /api/journal?unit=NAME&machine=ID   a stream of JournalLine: the last JOURNAL_LINES_MAX, then the new ones
 */

import type { Load, Usage } from '#lib/apps/machines.ts'
import type { Dot, Trouble as Keyed, Level, UnitRow } from '#lib/troubles/shapes.ts'

export type { Dot, Level, UnitRow }
/** A lost connection is not a trouble of the cluster, and has no key. */
export type Trouble = Omit<Keyed, 'key'> & { key?: string }

export const TOKEN_HEADER = 'x-dashboard-token'
export const JOURNAL_LINES_MAX = 5_000
export const HEARTBEAT_MS = 15_000

export interface Overview {
  /** The host by which the cluster is reached. */
  place: string
  verdict: { level: Level; text: string }
  /** The cluster cannot be seen, so all else is as it was last. */
  isStale: boolean
  /** The worst first. */
  troubles: Trouble[]
  /** Absent while appd does not answer. */
  apps?: AppRow[]
  units: UnitRow[]
  machines: MachineRow[]
  /** Absent while no machine takes a new version. */
  update?: UpdateRow
  /** Absent in a cluster without a builder. */
  fixes?: FixesRow
  /** It says what the page lacks in a cluster without appd. */
  note?: string
  /** This user types these in place of `fleetctl`, before a verb of apps and before a command for units. */
  calls?: { apps: string; units: string }
}

export interface AppRow {
  name: string
  level: Level
  /** Such as `revision 2, running`. */
  state: string
  /** Its last backup and test, in words. Absent for an app without data. */
  backup?: string
  links: { text: string; url?: string }[]
  /** The figures of each route. Absent without routes, and for an older appd. */
  traffic?: AccessRow[]
  /** The access to each port, and the services that are root. Absent if there is nothing to say. */
  access?: AccessRow[]
  services: ServiceRow[]
}

export interface AccessRow {
  /** Such as `port 25 -> mail:25`, or a service. */
  what: string
  text: string
  isWarning: boolean
}

export interface ServiceRow {
  name: string
  image: string
  level: Level
  /** Such as `1/2`, or `done` for a job. */
  ready: string
  why: string
  /** Its memory, restarts and last exit, in words. */
  facts?: string
  dots: Dot[]
}

export interface MachineRow {
  id: string
  name: string
  address: string
  level: Level
  isUp: boolean
  units: number
  /** The apps whose data it has. */
  homeOf: string[]
  version: string
  load?: Load
  memory?: Usage
  disk?: Usage
  /** The state of its update, or the reason why its facts are missing. */
  notes: string[]
}

export interface UpdateRow {
  version: string
  /** The machines that run it, and have given the reboot lock back. */
  done: number
  total: number
  /** The names of those that hold the lock. */
  turn: string[]
}

export interface FixesRow {
  /** The builder's last run, its newest release, and how many fixes wait. */
  lines: string[]
  /** Each fix that waits, and since when; the oldest first. */
  waiting: string[]
  note?: string
}

export interface UnitDetails {
  text: string[]
  /** Why it has its machine, or none. */
  why: string
  /** The machines that cannot run it. */
  problems: { machine: string; problem: string }[]
}

/** `at` is in milliseconds since 1970, and 0 if unknown. An error ends the stream. */
export type JournalLine = { at: number; text: string } | { error: string }
