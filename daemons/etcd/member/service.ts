import type { Role } from '../raft/core.ts'
import type { MemberProgress } from '../raft/raft.ts'
import type { MemberId } from '../raft/types.ts'
import type { StoreError } from '../store/errors.ts'
import type { Event } from '../store/event.ts'
import type { Operation } from '../store/operation.ts'
import type { Store } from '../store/store.ts'
import type { Counters } from './counters.ts'

/**
 * `MemberService` defines all that the public API (`api/`) and the peer port (`peer/`) may ask of a running member.
 * Tests of the API use an in-memory implementation.
 */
export interface MemberService {
  readonly id: MemberId
  readonly clusterId: string
  /** The name it was started with. */
  readonly name: string
  /** Milliseconds since 1970 when this process became a member. */
  readonly startedAtMs: number
  /** The state applied on this member. Reading it is a local read. Only `write` changes it. */
  readonly store: Store

  readonly role: Role
  readonly term: number
  /** The member that it voted for in this term, or ''. */
  readonly vote: MemberId | ''
  /** The known leader, or ''. */
  readonly leader: MemberId | ''
  /** `leaderSinceMs` says when the current leader took over, in milliseconds since 1970; 0 without a leader. */
  readonly leaderSinceMs: number
  readonly committedIndex: number
  readonly appliedIndex: number
  /** Writes are refused because the disk is full. */
  readonly isFull: boolean
  readonly counters: Counters
  /** `diskWaitMs` says how long the oldest call to the disk has waited, or 0. */
  readonly diskWaitMs?: number
  /** The log has waited for the disk for the time limit of a request, so nothing newer has been applied. */
  readonly isDiskDown?: boolean
  /** `storeTimeMs` is the time by which keys expire, in milliseconds since 1970. Without it, the wall clock is. */
  readonly storeTimeMs?: number
  /** `wallAheadMs` says how far the wall clock is ahead of the store's time. */
  readonly wallAheadMs?: number

  /**
   * `write` replicates a change. It calls `done` once, asynchronously, with the result of applying it here or with the
   * reason why the result is unknown. The change counts once even if it had to be proposed again. Its expiry counts
   * from this member's wall clock.
   */
  write(operation: Operation, done: (result: Event | StoreError | undefined | Failure) => void): void
  /** `readBarrier` calls `done` when a read of `store` inside that callback is linearizable. */
  readBarrier(done: (failure: Failure | undefined) => void): void
  /** `checkHealth` tells whether the cluster agrees within so many milliseconds and no write is stalled. */
  checkHealth(timeoutMs: number, done: (isHealthy: boolean) => void): void

  /** All members as applied here, sorted numerically by id. */
  members(): readonly ClusterMember[]
  /** `wasRemoved` tells whether a member of that id was removed; ids are never reused. */
  wasRemoved(id: MemberId): boolean
  /** `MAJOR.MINOR.0` on which the cluster agreed, or undefined. */
  readonly clusterVersion: string | undefined
  /** The member has stored data of v3, which older versions cannot read. */
  readonly holdsV3?: boolean
  addMember(peerUrls: readonly string[], done: (result: ClusterMember | ChangeRefusal) => void): void
  removeMember(id: MemberId, done: (result: undefined | ChangeRefusal) => void): void
  updateMember(
    id: MemberId,
    peerUrls: readonly string[],
    done: (result: undefined | ChangeRefusal) => void,
  ): void
  /** Hands leadership to another voter; answers when it leads, or with a failure. */
  transferLeadership(to: MemberId, done: (failure: Failure | undefined) => void): void
  /** The leader's view of each member's progress; empty on other members. */
  progress(): readonly MemberProgress[]
  /** The transport's statistics for each peer. */
  peers(): readonly PeerStatistics[]
}

export interface ClusterMember {
  id: MemberId
  /** '' until it has started for the first time. */
  name: string
  peerUrls: readonly string[]
  /** Empty until it has started for the first time. */
  clientUrls: readonly string[]
  isLearner: boolean
}

/** `FailureKind` says why a request failed or has an unknown outcome. `FAILURE_TEXTS` has the messages. */
export type FailureKind =
  | 'timeout'
  | 'timeoutLeaderFailed'
  | 'timeoutConnectionLost'
  | 'stopped'
  | 'cancelled'
  | 'noSpace'
  | 'diskHangs'
  | 'tooLarge'
  | 'tooManyRequests'
  | 'noLeader'

/**
 * `FAILURE_TEXTS` holds the causes of error 300 (docs/protocols/etcd.md, "Errors"): the original's, and ours where it
 * has none.
 */
export const FAILURE_TEXTS: Readonly<Record<FailureKind, string>> = {
  timeout: 'etcdserver: request timed out',
  timeoutLeaderFailed: 'etcdserver: request timed out, possibly due to previous leader failure',
  timeoutConnectionLost: 'etcdserver: request timed out, possibly due to connection lost',
  stopped: 'etcdserver: server stopped',
  cancelled: 'etcdserver: request cancelled',
  noSpace: 'etcdserver: no space',
  diskHangs: 'etcdserver: the disk of this member does not answer',
  tooLarge: 'etcdserver: request is too large',
  tooManyRequests: 'etcdserver: too many requests',
  noLeader: 'etcdserver: no leader',
}

/** A `Failure` reports a write or barrier that was not seen to succeed. */
export class Failure {
  readonly kind: FailureKind
  /** True if the request has had no effect and never will. Otherwise it may still succeed. */
  readonly isFinal: boolean

  constructor(kind: FailureKind, isFinal: boolean) {
    this.kind = kind
    this.isFinal = isFinal
  }

  get text(): string {
    return FAILURE_TEXTS[this.kind]
  }
}

/**
 * `ChangeRefusal` says why members were not changed. `unhealthy`: it could cost the majority (docs/protocols/etcd.md,
 * "Changes of members").
 */
export interface ChangeRefusal {
  refused: 'idExists' | 'peerUrlExists' | 'idNotFound' | 'idRemoved' | 'unhealthy' | 'failed'
  /** The reason, for the log and for responses where the original gives none. */
  why: string
  /** The v3 API tells these cases of `failed` and `unhealthy` apart. */
  cause?: Failure | 'notEnoughStarted' | 'tooManyLearners'
}

export interface PeerStatistics {
  id: MemberId
  isActive: boolean
  /** The version that the peer last greeted with, such as `3.5.30`; undefined before its first greeting. */
  version?: string | undefined
  /** `activeSinceMs` says when the current connection began, by the wall clock as it is now; 0 if there is none. */
  activeSinceMs: number
  /** The last measured offset of the peer's wall clock from this member's monotonic clock, in milliseconds. */
  clockAheadMs: number | undefined
  bytesSent: number
  bytesReceived: number
  sendFailures: number
  /** The latency of append messages, in milliseconds. */
  latency: { current: number; average: number; standardDeviation: number; minimum: number; maximum: number }
  failures: number
  successes: number
}
