import { FaultCounts } from '../world/faults.ts'

/** `PATHS` names the cases that a search of v3 must reach to mean anything. */
export const PATHS = [
  'write-answered',
  'write-unanswered',
  'write-failed-for-good',
  'write-denied',
  'write-over-quota',
  'entry-repeated',
  'txn-refused',
  'read-linearizable',
  'read-stale',
  'read-past',
  'read-compacted',
  'read-future',
  'list-paged',
  'compacted',
  'compacted-at-delete',
  'compacted-by-leader',
  'defragmented',
  'segment-removed',
  'hint-read',
  'store-behind',
  'reserve-spent',
  'backup-read',
  'hashes-compared',
  'member-stopped',
  'restarted-from-snapshot',
  'snapshot-installed',
  'watch-events',
  'watch-progress',
  'watch-resumed',
  'watch-compacted',
  'watch-held-back',
  'watch-fragmented',
  'watch-over-snapshot',
  'lease-renewed',
  'lease-expired',
  'lease-checkpointed',
  'lock-held',
  'lock-awaited',
  'cluster-of-one',
] as const

export type Path = (typeof PATHS)[number]
export type Paths = FaultCounts<Path>

/** `countPaths` makes counters whose `silent` lists the paths that were never taken. */
export function countPaths(): Paths {
  const paths = new FaultCounts<Path>(PATHS)
  for (const path of PATHS) paths.enable(path)
  return paths
}
