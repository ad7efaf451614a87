/** Time as the daemon sees it: the system's, or one that a simulation moves. */
export interface Clock {
  /** Monotonic milliseconds since 1970, anchored at program start. Setting the system clock has no effect. */
  now(): number
  /** Resolves after the time, or at once when the signal is aborted. */
  sleep(ms: number, signal?: AbortSignal): Promise<void>
}
