/** `Operation` lists the agent's states, with the original's names and in their order on the bus. */
export type Operation =
  | 'IDLE'
  | 'CHECKING_FOR_UPDATE'
  | 'UPDATE_AVAILABLE'
  | 'DOWNLOADING'
  | 'VERIFYING'
  | 'FINALIZING'
  | 'UPDATED_NEED_REBOOT'
  | 'REPORTING_ERROR_EVENT'

/** `Status` holds the answer to a status query. The original's answer has the first five fields too. */
export interface Status {
  /** Seconds since 1970; 0 before the first check. */
  lastCheckedTime: number
  /** 0 to 1. */
  progress: number
  operation: Operation
  newVersion: string
  /** Bytes of the new root file system. */
  newSize: number
  /** `reason` explains to the user why there is no update, or why it failed. */
  reason: string
  /** The last check ended by a failure. */
  hasFailed: boolean
  /** Seconds since 1970. Each check has failed since then; absent after one that has not. */
  failingSince?: number | undefined
  /** The last update has fetched this many bytes out of `toFetch`. */
  fetched: number
  toFetch: number
}

/** The agent has this status before its first check. */
export const FIRST_STATUS: Status = {
  lastCheckedTime: 0,
  progress: 0,
  operation: 'IDLE',
  newVersion: '0.0.0',
  newSize: 0,
  reason: '',
  hasFailed: false,
  fetched: 0,
  toFetch: 0,
}

/** The lines that `update_engine_client -status` prints, which scripts read. */
export function describeStatus(status: Status): string {
  return [
    `LAST_CHECKED_TIME=${status.lastCheckedTime}`,
    `PROGRESS=${status.progress.toFixed(6)}`,
    `CURRENT_OP=UPDATE_STATUS_${status.operation}`,
    `NEW_VERSION=${status.newVersion}`,
    `NEW_SIZE=${status.newSize}`,
    '',
  ].join('\n')
}
