// The machines' reports on PostgreSQL's log, and when it needs a backup: docs/protocols/apps-follow.md.

import { volumeOf } from '../archive/manifest.ts'
import { timeText } from './points.ts'

/** A log that is no further behind counts as current. An idle database is reported only once a second. */
export const CURRENT_MS_MAX = 3_000
/** So much log is replayed in about a minute. More asks for a backup, which lets the backup machine drop it. */
const REPLAY_BYTES_MAX = 1 << 30
const REST_MINUTES = { min: 1, max: 15 }
const REST_FACTOR = 5

/** `FollowedDatabase` is a home's word about one database. It changes with the state, and not with each write. */
export interface FollowedDatabase {
  /** The key of its datum, and the path within that. */
  place: string
  /**
   * - `following`: the newest backup and the log have it as of a moment ago
   * - `behind`: they have it up to `since`
   * - `waiting`: the log serves no backup yet, since `since`
   * - `refused`: it cannot be followed
   * - `stopped`: it does not run
   */
  state: 'following' | 'behind' | 'waiting' | 'refused' | 'stopped'
  since?: number
  why?: string
}

/** `Backoff` keeps a database that restarts all the time from having backups made all the time. */
export interface Backoff {
  /** The backups that were made in a row, each soon after the backoff of the one before. */
  count: number
  until: number
}

interface Sending {
  generation: number
  /** The stream serves only backups with a higher number. */
  after: number
  /** The amount of log that it has sent since the last backup was begun. */
  bytes: number
}

interface Points {
  last?: { generation: number; number: number; revision: number } | undefined
  /** That of the last backup that was begun. */
  number?: number | undefined
  begunAt?: number | undefined
}

/** `isServed` tells whether a stream can be laid over the newest backup. */
export function isServed({ generation, after }: Omit<Sending, 'bytes'>, { last }: Points): boolean {
  return last?.generation === generation && last.number > after
}

/** `needsPoint` decides for a stream that the backup machine receives. */
export function needsPoint(stream: Sending, points: Points, revision: number): boolean {
  const isComing = points.begunAt !== undefined && (points.number ?? 0) > stream.after
  // A restore takes the revision of its backup, which must fit the tables that the log brings.
  const isStale = points.last?.revision !== revision || stream.bytes > REPLAY_BYTES_MAX
  return !isComing && (!isServed(stream, points) || isStale)
}

/** `backoffAfter` returns the wait after a backup that the log has asked for. Its times are of one steady clock. */
export function backoffAfter(
  old: Backoff | undefined,
  beganAt: number,
  now: number,
  minuteMs: number,
): Backoff {
  const count = old !== undefined && beganAt - old.until < REST_MINUTES.max * minuteMs ? old.count + 1 : 1
  const minutes = Math.min(REST_MINUTES.max, REST_MINUTES.min * 2 ** (count - 1))
  return { count, until: now + Math.max(minutes * minuteMs, REST_FACTOR * (now - beganAt)) }
}

/** `placeText` names a database for people. */
export function placeText(place: string): string {
  const [top = '', ...rest] = place.split('/')
  return [volumeOf(top) ?? top, ...rest].join('/')
}

/** `secondText` is `timeText` with the seconds. */
export function secondText(at: number, now: number): string {
  return timeText(at, now).replace(' UTC', `${new Date(at).toISOString().slice(16, 19)} UTC`)
}
