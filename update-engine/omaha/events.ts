/** An update event that a machine reports. */
export interface OmahaEvent {
  type: number
  result: number
  /** The code of a failure: see docs/updates.md. */
  errorCode?: number
  /** The version that ran before; `0.0.0.0` is sent when there was none. */
  previousVersion?: string
  /** The version that fell back, or whose update was cancelled. */
  nextVersion?: string
  /** Our addition to the protocol: a readable reason for the failure. */
  reason?: string
  /** Our addition: the update was withdrawn or reset before its restart. Nothing has failed. */
  isCancelled?: boolean
}

/** The step of an update that an event represents. */
export type Step = 'downloading' | 'downloaded' | 'installed' | 'good' | 'failed'

export const EVENT_TYPES = { update: 3, downloading: 13, downloaded: 14, installed: 800 } as const
export const EVENT_RESULTS = { error: 0, success: 1, successAfterReboot: 2 } as const

const STEPS: Readonly<Record<string, Step>> = {
  '13/1': 'downloading',
  '14/1': 'downloaded',
  '800/1': 'installed',
  // Machines that do not know event 800 send this when an update is written but not yet booted.
  '3/1': 'installed',
  '3/2': 'good',
  '3/0': 'failed',
}

/** Returns the step that an event reports, or undefined if it reports none. */
export function stepOf({ type, result }: OmahaEvent): Step | undefined {
  return STEPS[`${type}/${result}`]
}

/** An event for a step. */
export function eventOf(step: Step, more: Omit<OmahaEvent, 'type' | 'result'> = {}): OmahaEvent {
  const { update, downloading, downloaded, installed } = EVENT_TYPES
  const { error, success, successAfterReboot } = EVENT_RESULTS
  const kinds: Record<Step, [type: number, result: number]> = {
    downloading: [downloading, success],
    downloaded: [downloaded, success],
    installed: [installed, success],
    good: [update, successAfterReboot],
    failed: [update, error],
  }
  const [type, result] = kinds[step]
  return { type, result, ...more }
}

/**
 * Strips the flag bits from an error code. Clients with a custom server set bit 28, and some write bit 31 as a sign.
 */
export function plainCode(code: number): number {
  return code & 0x0fff_ffff
}
