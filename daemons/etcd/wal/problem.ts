import type { DiskError } from '../member/env.ts'

/*
 * The log and the snapshots add these error codes to the disk's own (`ENOSPC`, `EIO`, `ENOENT`, …):
 *
 *   ECORRUPT   stored data is damaged; starting could make the cluster lose what it acknowledged
 *   EMARK      the log does not reach back to the snapshot that was named, or knows nothing of it
 *   ESTALE     the log is an older copy than the snapshots
 *   EVERSION   a later version of this program wrote the log
 *   EAGAIN     too many appends are pending: append again after an answer
 *   EFBIG      one append is larger than any may be
 *   ECLOSED    used after close, or after a failed write or sync
 *   EBUSY      already in progress: a second snapshot, a lock that another process holds
 */

/** An error in the shape of the disk's. */
export function problem(code: string, message: string): DiskError {
  return { code, message }
}

/** The refusal of a damaged file: where, what, and what to do about it. */
export function corrupt(path: string, offset: number, why: string): DiskError {
  return problem(
    'ECORRUPT',
    `${path} is corrupt at byte ${offset}: ${why}; this member cannot be trusted any more: ` +
      'remove it from the cluster, move its data directory aside and add it again, or restore a backup',
  )
}
