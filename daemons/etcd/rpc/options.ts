import type { Metrics } from '#lib/metrics/metrics.ts'

/** `RpcOptions` holds the settings of the services. */
export interface RpcOptions {
  /** The version that Status reports, such as `3.5.30`. */
  version: string
  txnOpsMax: number
  /** Watches that ask for fragments get answers of at most this size. */
  requestBytesMax: number
  progressIntervalMs: number
  electionMs: number
  /** The services add their counters here. */
  metrics?: Metrics
  /** The metrics also get a histogram of the durations of calls. */
  timesCalls?: boolean
}
