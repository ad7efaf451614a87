/*
 * The routes of appd about alerts. Times are in milliseconds since 1970. No answer has more of a URL than its host.
 *
 *   GET  /v1/alerts    AlertsBody; it asks only etcd
 *   POST /v1/alerts    AlertsChange, AlertsBody; new URLs are tried first, and if one fails nothing is stored
 */

export const HOOKS_MAX = 5
export const MUTE_MS_MAX = 7 * 24 * 3_600_000

/** A field that is absent leaves its setting as it is. */
export interface AlertsChange {
  /** It replaces all URLs. */
  to?: string[]
  /** `''` ends the ping. */
  ping?: string
  name?: string
  /** From now on; 0 ends it. */
  muteMs?: number
  /** Tries the stored URLs too. */
  test?: boolean
}

export interface AlertsBody {
  /** The cluster's name in messages. */
  name: string
  /** Empty while alerts are not set. */
  to: HookBody[]
  /** Absent while it is not set. `failure` says why the last ping has failed. */
  ping?: { host: string; failure?: string }
  /** Absent unless it is in the future. */
  mutedUntil?: number
  /** The machine that looks for troubles. Absent while none does. */
  sender?: string
  open: Notice[]
  /** Troubles that have not lasted long enough to open. */
  pending: Notice[]
}

export interface HookBody {
  kind: 'text' | 'slack' | 'json'
  host: string
  /** How many changes it has not been told yet. */
  queued: number
  deliveredAt?: number
  /** Why the last try has failed. */
  failure?: string
}

/** `Notice` is a trouble as messages have it. */
export interface Notice {
  key: string
  level: 'bad' | 'warn'
  what: string
  why: string
  since: number
  command?: string
}
