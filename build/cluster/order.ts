// builder.json, format 1. `orlop cluster` writes it on the builder, and each nightly run reads it.

import { createHash } from 'node:crypto'
import type { Arch } from '#lib/architecture.ts'
import type { Report } from '#lib/fixes/report.ts'
import { compareVersions, VERSION } from '../../update-engine/release/version.ts'
import { DAY_MS } from '../release/time.ts'
import type { OrlopVersion } from '../version.ts'
import { windowOf } from './settings.ts'

export const ORDER_FILE = 'builder.json'

export interface Order {
  format: 1
  /** The machine's name, and what it builds. */
  name: string
  id: string
  architecture?: Arch | undefined
  variant: string
  extensions: string[]
  isQuick: boolean
  patienceMs: number
  /** The sentence that says why the reboot window delays fixes, if it does. */
  shortWindow?: string | undefined
  /** `hold` of cluster.yml. */
  hold?: string[] | undefined
  /** The URLs of the update server and of etcd. */
  server: string
  etcd: string
  /** The folders of the private keys and of the releases. */
  keys: string
  releases: string
  /** The version of the root document, and a hash of the cluster's other files that the builder has. */
  root: number
  files: string
  /** The Orlop that builds. `date` is that of its lock. One from before 0.5.0 has neither a commit nor its date. */
  orlop: { hash: string; version: string; date: number; knowsHold?: true } & Partial<OrlopVersion>
  /** It changes with all of the above, and when a person asks for a run. The next run then compares the whole system. */
  stamp: string
  /** The release for this stamp is not rehearsed. */
  skipsRehearsal?: true
  /**
   * The first run for this stamp ends these of the builder's own holds. `tested` are those of the build and the rehearsal,
   * which it can try without a risk to machines. An Orlop that does not know holds leaves it out, which means `tested`.
   */
  retry?: 'none' | 'tested' | 'all'
}

/** A machine of 2 GiB shows a little less. STATE takes a cache, four releases, a swap file and the work. */
export const NIGHTLY_NEEDS = { memoryBytes: 1800 * 2 ** 20, diskBytes: 10e9 }
/** The run begins this long before the window, so that its release is ready. */
const LEAD_HOURS = 2
/** A fix may be a day old when the builder first sees it, so it has waited three days by then. */
const PATIENCE_MS = 2 * DAY_MS

/** `canBuild` tells whether a machine may be the builder. */
export function canBuild(room: typeof NIGHTLY_NEEDS | undefined): boolean {
  return (
    room !== undefined &&
    room.memoryBytes >= NIGHTLY_NEEDS.memoryBytes &&
    room.diskBytes >= NIGHTLY_NEEDS.diskBytes
  )
}

/** `whyNoBuilder` says what a machine lacks. */
export function whyNoBuilder(name: string): string {
  return `${name} cannot build the updates, which takes 2 GiB of memory and a disk of 12 GB`
}

/** `bestOf` returns the machine with most memory that may be the builder, and the first of equal ones. */
export function bestOf<T extends { room: typeof NIGHTLY_NEEDS | undefined }>(
  all: readonly T[],
): T | undefined {
  // Equal machines differ by a few pages.
  const size = ({ room }: T) => Math.round(room!.memoryBytes / 2 ** 28)
  return all.filter(({ room }) => canBuild(room)).sort((a, b) => size(b) - size(a))[0]
}

/** `startOf` returns the time of the nightly run, in UTC. */
export function startOf(window: string): string {
  const [hour, minute] = (windowOf(window)?.start ?? '03:00').slice(-5).split(':')
  return `${String((Number(hour) + 24 - LEAD_HOURS) % 24).padStart(2, '0')}:${minute}`
}

/** `patienceOf` is longer for a weekly window, whose owner has chosen to let fixes wait. */
export function patienceOf(window: string): number {
  return PATIENCE_MS + (/^[A-Z]/.test(window) ? 6 * DAY_MS : 0)
}

type Age = Partial<OrlopVersion> & { version: string; date?: number }

/** `isOlderOrlop` goes by the version, then by the commit's date, and at last by the lock's. */
export function isOlderOrlop(one: Age, other: Age): boolean {
  // Before 0.5.0 the version was 0.1.0, or whatever its user had written into package.json.
  const isNumbered = ({ commitDate }: Age) => Number(commitDate !== undefined)
  const order =
    isNumbered(one) - isNumbered(other) ||
    compareVersions(one.version, other.version) ||
    (one.commitDate ?? 0) - (other.commitDate ?? 0) ||
    (one.date === undefined || other.date === undefined ? 0 : one.date - other.date)
  return order < 0
}

/** `newestOrlop` takes what machines have said, and leaves out damaged entries and those from before 0.5.0. */
export function newestOrlop(all: readonly (Age | undefined)[]): OrlopVersion | undefined {
  let newest: OrlopVersion | undefined
  for (const one of all) {
    if (typeof one?.commitDate !== 'number' || !VERSION.test(one.version)) continue
    const { version, commit, commitDate } = one
    if (newest === undefined || isOlderOrlop(newest, one))
      newest = { version, ...(typeof commit === 'string' && { commit }), commitDate }
  }
  return newest
}

/** `memoryOfOrlop` returns the fields by which a report remembers the Orlop of the newest release. */
export function memoryOfOrlop({ version, date, commit = 'unknown', commitDate }: Age): {
  orlop: string
  orlopDate: string
  orlopCommit?: string
  orlopCommitDate?: string
} {
  const ofCommit = commitDate !== undefined && { orlopCommit: commit, orlopCommitDate: String(commitDate) }
  return { orlop: version, orlopDate: String(date), ...ofCommit }
}

/** `recipeOf` names all of a release that is not a package or Node. No hold can leave a change of it out. */
export function recipeOf({ orlop, files, variant, extensions }: Order): string {
  const text = JSON.stringify([orlop.hash, orlop.version, files, variant, extensions])
  return createHash('sha256').update(text).digest('hex')
}

/** `firstReport` is that of a builder that has not run yet. @param isBuilt the newest release is of this very order */
export function firstReport(order: Order, nowMs: number, isBuilt = false): Report {
  const { name, patienceMs, stamp, orlop } = order
  const memory = isBuilt ? { stamp, recipe: recipeOf(order), ...memoryOfOrlop(orlop) } : {}
  return { format: 1, builder: name, ranAt: nowMs, warnings: [], fixes: [], patienceMs, memory }
}
