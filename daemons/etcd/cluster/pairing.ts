import type { MemberId } from '../raft/types.ts'
import type { Identity } from '../wal/record.ts'

/** `PairFacts` describes a data directory and the folder of its log, which may be on different disks. */
export interface PairFacts {
  dataDir: string
  walFolder: string
  hasLog: boolean
  /** The log is outside the data directory. */
  isApart: boolean
  /** Undefined if the log's head is damaged, which opening the log reports. */
  logOwner: Identity | undefined
  /** From `origin.json`, which restored data lacks. */
  dataOwner: Identity | undefined
  /** The members in the newest snapshot. They are read only if neither origin nor stamp identifies the data. */
  snapshotMembers: readonly MemberId[] | undefined
  /** There are snapshots or segments of v3. */
  hasState: boolean
  /** Every release makes this folder when it opens its log. */
  hasSnapFolder: boolean
  /** A first start has begun, and has not served a client. */
  isFirstStart: boolean
  hasPartialRestore: boolean
  /** Both folders get the same random stamp, because the same flags give a new cluster the same ids again. */
  dataStamp: string | undefined
  logStamps: readonly string[]
}

export type Pairing =
  | { kind: 'new' | 'paired' }
  | { kind: 'noLog' | 'noData' | 'foreign' | 'partial'; line: string; hint: string }

/** `judgePair` decides whether a member may start. A start removes all data that its log does not account for. */
export function judgePair(facts: PairFacts): Pairing {
  const { dataDir, walFolder } = facts
  const isUsed = facts.hasState || facts.dataStamp !== undefined
  const hasData = isUsed || facts.dataOwner !== undefined
  if (facts.hasPartialRestore && !hasData)
    return {
      kind: 'partial',
      line: `a restore or backup into ${dataDir} has not finished`,
      hint: `run it again, or remove ${dataDir}/member.partial to start empty`,
    }
  if (!facts.hasLog) {
    // Before its first snapshot, a member of an older release leaves only its origin and an empty folder.
    const hadLog = isUsed || (hasData && facts.hasSnapFolder && !facts.isFirstStart)
    if (!hadLog) return { kind: 'new' }
    return {
      kind: 'noLog',
      line: `${dataDir} holds a member's data, but ${walFolder} holds no log`,
      hint: `mount the log's disk or correct --wal-dir; if the log is lost, move ${dataDir}/member away, then use --rejoin or restore a backup`,
    }
  }
  if (facts.isApart && !hasData)
    return {
      kind: 'noData',
      line: `${walFolder} holds a log, but ${dataDir} holds no member's data`,
      hint: `mount the data's disk or correct --data-dir; if the data is lost, move the files in ${walFolder} away, then use --rejoin or restore a backup`,
    }
  const why = mismatchOf(facts)
  if (why === undefined) return { kind: 'paired' }
  return {
    kind: 'foreign',
    line: `the log in ${walFolder} does not belong to the data in ${dataDir} (${why})`,
    hint: `correct --wal-dir, or move that log away and put all files of the data's own log there; a restore without --wal-dir writes them to ${dataDir}/member/wal`,
  }
}

function mismatchOf({
  logOwner,
  dataOwner,
  snapshotMembers,
  dataStamp,
  logStamps,
}: PairFacts): string | undefined {
  // The log is stamped first, so a crash cannot leave a stamp on the data alone.
  if (dataStamp !== undefined && !logStamps.includes(dataStamp)) return `it lacks the file ${dataStamp}`
  if (logOwner === undefined) return undefined
  const { member, cluster } = logOwner
  const isOwn =
    dataOwner === undefined
      ? (snapshotMembers?.includes(member) ?? true)
      : dataOwner.member === member && dataOwner.cluster === cluster
  return isOwn ? undefined : `member ${member} of cluster ${cluster} wrote it`
}
