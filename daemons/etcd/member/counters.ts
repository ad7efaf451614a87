import type { MemberId } from '../raft/types.ts'

/** `Counters` holds totals since the process started. */
export interface Counters {
  leaderChanges: number
  proposalsCommitted: number
  proposalsApplied: number
  proposalsPending: number
  proposalsFailed: number
  heartbeatSendFailures: number
  slowApplies: number
  /** Append messages sent as leader, and received from the leader. */
  appendsSent: number
  appendsReceived: number
  /** Listeners (`metrics`) that receive durations in milliseconds. */
  onWalSync: ((ms: number) => void) | undefined
  onSnapshotSave: ((ms: number) => void) | undefined
  onRoundTrip?: ((peer: MemberId, ms: number) => void) | undefined
  walBytesWritten: number
}

/** `freshCounters` returns counters at zero. */
export function freshCounters(): Counters {
  return {
    leaderChanges: 0,
    proposalsCommitted: 0,
    proposalsApplied: 0,
    proposalsPending: 0,
    proposalsFailed: 0,
    heartbeatSendFailures: 0,
    slowApplies: 0,
    appendsSent: 0,
    appendsReceived: 0,
    onWalSync: undefined,
    onSnapshotSave: undefined,
    onRoundTrip: undefined,
    walBytesWritten: 0,
  }
}
