// The keys below /_orlop/backup: docs/protocols/apps-backup.md, "Keys".

import type { Home } from '../head.ts'
import type { Revision } from '../revision.ts'
import type { FollowedDatabase } from './follow.ts'
import type { Settings } from './settings.ts'
import type { Point, Problem, RestoreTest } from './shapes.ts'

const FORMAT = 1

/** With its address a machine can be reached while fleet is away. */
export type Machine = Home & { ip: string }

/** `HomeRecord` is what an app's home says about its backups. */
export interface HomeRecord {
  home: Home
  /** Since when backups are expected of this home. */
  since: number
  generation: number
  /** The backup machine. It is the home itself while there is no other. */
  on?: Machine
  /** The home writes off-site itself. */
  isDirect?: boolean
  /** It does so because this machine, which would be its backup machine, has no room. */
  crowded?: { machine: string; since: number }
  /** Timed backups were off at the last check. */
  isOff?: boolean
  last?: Point
  /** When the revision of `last` was deployed. An app that is deleted and deployed again has the same numbers. */
  deployedAt?: number
  /** That of the last backup that was begun. No two get the same. */
  number?: number
  /** It tells the repository that is written from earlier ones. */
  place?: string
  /** The ID of `last` there. */
  parent?: string
  /** The size of the files in `last`. */
  bytes?: number
  /** By the key of each datum in `last`, the room that it takes on the disk. */
  sizes?: Record<string, number>
  /** A datum has lost most of its `bytes` since the backup of this name. */
  shrunk?: Problem & { key: string; bytes: number; point: string }
  /** The start and the duration of the last try. A backup that had to read all files counts as 0. */
  triedAt: number
  tookMs: number
  /** The start of the try that is under way. */
  begunAt?: number
  /** Tries that have failed in a row. */
  failures: number
  problem?: Problem
  /** The backup machine had no room for the last try. */
  isRefused?: boolean
  /** Why the last backup had to pause the app; absent if it did not. */
  pauses?: string
  /** The databases of PostgreSQL in its data. Absent unless the app's log is to be followed. */
  log?: FollowedDatabase[]
  notes: string[]
}

/** `KeeperRecord` is what an app's backup machine says about its repositories. */
export interface KeeperRecord {
  bytes?: number
  /** `place` is the `since` of the off-site place that has the backup. */
  offsite?: { point: Point; place: number }
  offsiteProblem?: Problem
  uploads?: UploadTally
  /** The last daily upkeep. */
  tidiedAt: number
  /** Old backups have not been removed since then. */
  pruneProblem?: Problem
  checkedAt: number
  test?: RestoreTest
  /** The services that have ever passed a test. Only they can fail one. */
  proven: string[]
  /** `after` is the number of the newest backup at that time if the next one is to read all files again, and else -1. */
  damage?: Problem & { after: number; at: number }
  room?: Problem & { at: number }
  /** The home says that its log follows, and nothing arrives. `at` is how far that reaches beyond `point`, if at all. */
  silence?: { point: string; at?: number; isHomeUp: boolean }
}

/** `UploadTally` has what the copies of the last month have added off-site. */
export interface UploadTally {
  /** It stands for the settings under which they were made. */
  schedule: string
  /** Oldest first, and 31 at most: each but the last covers a day or more. They have no dates, which a clock could spoil. */
  days: { bytes: number; ms: number }[]
}

/** `ClusterRecord` is about the backups of the cluster's keys. */
export interface ClusterRecord
  extends Pick<KeeperRecord, 'offsite' | 'offsiteProblem' | 'tidiedAt' | 'pruneProblem' | 'damage'> {
  on?: Home
  last?: Point
  /** The apps and revisions that `last` has. */
  content: string
  problem?: Problem
  /** The `since` of an off-site place from which another cluster has been recovered. */
  takenPlace?: number
  notes: string[]
}

export interface Records {
  settings: Settings
  cluster: ClusterRecord
  [home: `home.${string}`]: HomeRecord
  [keeper: `keeper.${string}`]: KeeperRecord
}

/** `RecordSource` gives the records by their names. */
export interface RecordSource {
  get<Name extends keyof Records>(name: Name): Records[Name] | undefined
  /** The apps that have a `HomeRecord`. */
  apps(): string[]
}

export const NO_KEEPER: KeeperRecord = { tidiedAt: 0, checkedAt: 0, proven: [] }
export const NO_CLUSTER: ClusterRecord = { tidiedAt: 0, content: '', notes: [] }

/** By the kind of a record, the types of the fields that it must have. */
const NEEDED: Readonly<Record<string, object>> = {
  settings: { password: '', generation: 0, since: 0, all: {}, apps: {} },
  cluster: NO_CLUSTER,
  home: { home: {}, since: 0, generation: 0, triedAt: 0, tookMs: 0, failures: 0, notes: [] },
  keeper: NO_KEEPER,
}

/** `encodeRecord` returns the value of a key. */
export function encodeRecord(record: object): string {
  return JSON.stringify({ format: FORMAT, ...record })
}

/** `decodeRecord` returns undefined for a value that is damaged, or of a newer release. */
export function decodeRecord(text: string, name: string): object | undefined {
  try {
    const { format, ...record } = JSON.parse(text)
    const fits = ([field, sample]: [string, object]): boolean =>
      record[field].constructor === sample.constructor
    return format === FORMAT && Object.entries(NEEDED[name.split('.')[0]!]!).every(fits) ? record : undefined
  } catch {
    return undefined
  }
}

/** `hasPointOf` tells whether the last backup was made of this very revision. */
export function hasPointOf(record: HomeRecord | undefined, revision: Revision | undefined): boolean {
  return record?.last?.revision === revision?.number && record?.deployedAt === revision?.deployed?.at
}

/** `writableOffsite` returns the off-site place, unless this cluster may only read it. */
export function writableOffsite(records: RecordSource): Settings['offsite'] {
  const { offsite, isTrial } = records.get('settings') ?? {}
  return isTrial || records.get('cluster')?.takenPlace === offsite?.since ? undefined : offsite
}
