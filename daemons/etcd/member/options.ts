import type { Limits } from '../mvcc/limits.ts'
import type { Settings } from '../raft/raft-settings.ts'
import type { Entry, HardState, MemberId, SnapshotMeta } from '../raft/types.ts'
import type { LogOptions } from '../wal/log-options.ts'
import type { Founder } from './recovery.ts'
import type { AutoCompaction } from './v3/auto-compaction.ts'
import { segmentFolderOf } from './v3/stores.ts'
import { V3_VERSION } from './versions.ts'

/**
 * `ExitReason` says why a member ended itself: its disk failed, its data cannot be trusted, or it was removed from the
 * cluster.
 */
export type ExitReason = 'disk' | 'corrupt' | 'removed'

export interface MemberOptions {
  id: MemberId
  clusterId: string
  name: string
  walFolder: string
  snapFolder: string
  /** The folder of the v3 store; by default `v3` beside `snapFolder`. It is made at the first v3 write. */
  segmentFolder?: string
  /** All founding members, in the same order everywhere; empty for one that joins. */
  founders: readonly Founder[]
  /** The peer URLs that a joining member uses until it has caught up. */
  peers?: ReadonlyMap<MemberId, readonly string[]>
  /** The client URLs that the member publishes. */
  clientUrls: readonly string[]
  log: (line: string) => void
  /** A line about trouble; by default it goes to `log`. */
  warn?: (line: string) => void
  /** The process should end; nothing is answered after it. */
  onExit: (reason: ExitReason, message: string) => void
  /** `onHoldsV3` runs once, at the first tick at which the member holds data of v3. */
  onHoldsV3?: () => void
  tickMs?: number
  electionTicks?: number
  heartbeatTicks?: number
  /** Applied entries between two snapshots, and entries kept behind one for slow followers. */
  snapshotCount?: number
  snapshotCatchUp?: number
  /** The same in bytes: whichever is reached first counts. Both grow with the size of a snapshot. */
  snapshotBytes?: number
  snapshotCatchUpBytes?: number
  /** Snapshots to keep; 0 keeps all. */
  snapshotsRetained?: number
  /** Makes this member the only one, keeping all its data. */
  forceNewCluster?: boolean
  /** Refuses changes of members that could cost the majority. */
  strictReconfig?: boolean
  /** `MAJOR.MINOR.0` that this program can speak. */
  clusterVersion?: string
  /** The v3 store takes no puts and grants at this size; 0 means no quota. */
  quotaBytes?: number
  /** The largest v3 write, as an entry of the log. */
  requestBytesMax?: number
  autoCompaction?: AutoCompaction | undefined
  learnersMax?: number
  /** The leader compares the members' hashes this often, beside after each compaction; 0 never. */
  corruptCheckMs?: number
  /** The member compares its hash with the others' before it serves, and ends if it differs. */
  initialCorruptCheck?: boolean
  /** The member neither campaigns nor ticks. It only applies what its log knows to be committed, for a tool. */
  isOffline?: boolean
  /** Overrides for simulation and tests. */
  leaseCheckpointMs?: number
  storeLimits?: Partial<Limits>
  settings?: Partial<Settings>
  logOptions?: LogOptions
  probe?: Probe
}

/** `Probe` lets checkers observe how the log is saved. */
export interface Probe {
  opened(hardState: HardState, meta: SnapshotMeta | undefined, entries: readonly Entry[]): void
  /** The result is passed to `durable` once the whole save is durable. */
  saving(meta: SnapshotMeta | undefined, entries: readonly Entry[]): unknown
  durable(hardState: HardState | undefined, saved: unknown): void
  compacted(index: number): void
  applied(index: number): void
  /** `turned` runs when all of the core's output is handled, so its state matches what it has handed on. */
  turned(): void
}

export type FullOptions = Required<Omit<MemberOptions, 'probe' | 'warn' | 'autoCompaction' | 'onHoldsV3'>> & {
  onHoldsV3?: () => void
  autoCompaction?: AutoCompaction | undefined
  warn?: (line: string) => void
  probe: Probe | undefined
}

export const SNAPSHOT_CATCH_UP = 5000

/** `withDefaults` fills in the original's defaults. */
export function withDefaults(options: MemberOptions): FullOptions {
  return {
    peers: new Map(),
    tickMs: 100,
    electionTicks: 10,
    heartbeatTicks: 1,
    snapshotCount: 100_000,
    snapshotCatchUp: SNAPSHOT_CATCH_UP,
    snapshotBytes: 64 * 1024 * 1024,
    snapshotCatchUpBytes: 16 * 1024 * 1024,
    snapshotsRetained: 5,
    forceNewCluster: false,
    strictReconfig: true,
    clusterVersion: V3_VERSION,
    segmentFolder: segmentFolderOf(options.snapFolder),
    quotaBytes: 2 * 1024 * 1024 * 1024,
    requestBytesMax: 1.5 * 1024 * 1024,
    learnersMax: 1,
    corruptCheckMs: 0,
    initialCorruptCheck: false,
    isOffline: false,
    leaseCheckpointMs: 300_000,
    storeLimits: {},
    settings: {},
    logOptions: {},
    ...options,
    probe: options.probe,
  }
}
