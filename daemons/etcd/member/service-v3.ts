import type { Status } from '#lib/grpc/status.ts'
import type { Change, LeaseId, Result } from '../mvcc/types.ts'
import type { StoreView } from '../mvcc/view.ts'
import type { MemberId } from '../raft/types.ts'
import type { UserTable } from '../users/table.ts'
import type { UserChange, UserResult, Who } from '../users/types.ts'
import type { ClusterMember, Failure } from './service.ts'

/**
 * `V3Service` defines what the v3 API (`rpc/`) may ask of a running member, beside `MemberService`. Every `done` runs
 * once, and never before the call has returned. A `Status` is a definite refusal; a `Failure` may leave the outcome open.
 */
export interface V3Service {
  /** Every member of the cluster knows v3. */
  readonly isCapable: boolean
  readonly isLearner: boolean
  /** The member has no leader, but had one so recently that an election is probably under way. */
  readonly isElecting?: boolean
  readonly store: StoreView
  /** It stays the same object when a snapshot replaces the state. */
  readonly users: UserTable
  /** 0 means that there is no quota. */
  readonly quotaBytes: number
  readonly leaseCounts: Readonly<LeaseCounts>

  /**
   * `write` checks capability, size, alarms and quota, replicates the change, and answers with the result of applying
   * it here. Permissions are checked when the entry is applied. The caller has validated the request and may reuse its
   * bytes afterwards.
   */
  write(
    change: Change | UserChange,
    who: Who,
    done: (result: Result | UserResult | Status | Failure) => void,
  ): void
  /** `grant` draws an id if `id` is 0n, and raises a TTL that is too short. */
  grant(id: LeaseId, ttlSeconds: number, who: Who, done: (result: Granted | Status | Failure) => void): void
  /** `renew` resets a lease at the leader, and answers with its TTL; 0 if it is unknown or has expired. */
  renew(id: LeaseId, done: (result: number | Failure) => void): void
  /** `timeToLive` asks the leader for the seconds that are left, rounded down; -1 if the lease is unknown. */
  timeToLive(id: LeaseId, done: (result: number | Failure) => void): void
  /** `leaseIds` lists the leases that are applied here, soonest expiry first as far as this member knows. */
  leaseIds(): LeaseId[]
  /** `whenApplied` calls back once this member has applied an index, or with a failure after the request timeout. */
  whenApplied(index: number, done: (failure: Failure | undefined) => void): void

  addMember(
    peerUrls: readonly string[],
    isLearner: boolean,
    done: (result: ClusterMember | Status) => void,
  ): void
  removeMember(id: MemberId, done: (refusal: Status | undefined) => void): void
  updateMember(id: MemberId, peerUrls: readonly string[], done: (refusal: Status | undefined) => void): void
  promoteMember(id: MemberId, done: (refusal: Status | undefined) => void): void

  /** `defragment` is that of the store, and also replaces the snapshots, which keep the old segments on the disk. */
  defragment(done: (failure: Status | undefined) => void): void
  /** `exportSnapshot` pins the applied state for a backup: now, or after a snapshot that is being written. */
  exportSnapshot(done: (result: SnapshotExport | Status) => void): void
}

/** `LeaseCounts` holds totals since the process started. Only a leader renews leases and lets them expire. */
export interface LeaseCounts {
  granted: number
  revoked: number
  renewed: number
  expired: number
}

export interface Granted {
  id: LeaseId
  ttlSeconds: number
  revision: number
}

/** A `SnapshotExport` reads a backup piece by piece, from the disk. It must be closed. */
export interface SnapshotExport {
  readonly totalBytes: number
  /** `next` answers with undefined after the last piece. */
  next(done: (piece: Uint8Array | undefined | Status) => void): void
  close(): void
}
