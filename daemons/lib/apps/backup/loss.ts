// How much an app would lose now, by the records alone.

import { printable } from '../../printable.ts'
import { CURRENT_MS_MAX, type FollowedDatabase, placeText } from './follow.ts'
import { nameOf } from './points.ts'
import type { HomeRecord, KeeperRecord } from './records.ts'
import { isFollowed, type Policy } from './settings.ts'
import type { Loss, Problem } from './shapes.ts'

/** A log that is further behind is a trouble. */
const LAG_MINUTES_MAX = 1
/** So is one that has served no backup for this long. A backup of a large database takes some minutes. */
const WAIT_MINUTES_MAX = 20

interface Records {
  policy: Policy
  record: HomeRecord | undefined
  kept: KeeperRecord
  homeId: string | undefined
}

interface Described {
  loss?: Loss
  problem?: Problem | undefined
  notes: string[]
}

/** `lossOf` describes an app that is deployed. The database that is furthest behind counts. */
export function lossOf(
  { policy, record, kept, homeId }: Records,
  { now, minuteMs }: { now: number; minuteMs: number },
): Described {
  if (record?.last === undefined) return { notes: [] }
  const pointAt = record.last.at
  if (!isFollowed(policy)) return { loss: { pointAt }, notes: [] }
  const loss = { pointAt, isFollowed: true }
  // The record of a former home, or of a release that follows no log, says nothing.
  const listed = record.home.id === homeId ? record.log : undefined
  if (listed?.length === 0 && policy.follows)
    return { loss, notes: ['no PostgreSQL was found in its data, so --follow has no effect'] }
  const { silence } = kept
  const silentAt = (silence?.point === nameOf(record.last) ? silence.at : undefined) ?? pointAt
  const databases = (listed ?? [])
    .filter(({ state }) => state !== 'stopped')
    .map((one): FollowedDatabase => {
      if (one.state !== 'following' || silence === undefined) return one
      const why = silence.isHomeUp ? { why: `appd on ${record.home.name} sends nothing` } : {}
      return { ...one, state: 'behind', since: silentAt, ...why }
    })
  const notes = databases.flatMap(noteOf)
  // A dead home has a trouble of its own, and leaves no `why`.
  const late = databases.find(
    ({ state, since = now, why }) =>
      (state === 'behind' && why !== undefined && now - since > LAG_MINUTES_MAX * minuteMs) ||
      (state === 'waiting' && now - since > WAIT_MINUTES_MAX * minuteMs),
  )
  const problem = late && {
    since: late.since!,
    why:
      late.state === 'behind'
        ? late.why!
        : `it waits for a backup${record.problem ? `: ${record.problem.why}` : ''}`,
  }
  if (databases.length === 0 || databases.some(({ state }) => state === 'refused' || state === 'waiting'))
    return { loss, problem, notes }
  const times = databases.flatMap(({ since }) => since ?? [])
  const reach = times.length === 0 ? { isLogCurrent: true } : { logAt: Math.max(pointAt, Math.min(...times)) }
  return { loss: { ...loss, ...reach }, problem, notes }
}

/** `lossText` goes on after "would lose". */
export function lossText(loss: Loss, now: number): string {
  const all = spanText(now - loss.pointAt)
  const hasLog = loss.isLogCurrent || loss.logAt !== undefined
  return hasLog ? `${shortLossText(loss, now)} of PostgreSQL, and ${all} of other data` : all
}

/** `shortLossText` tells only of PostgreSQL where its log follows. */
export function shortLossText({ pointAt, logAt, isLogCurrent }: Loss, now: number): string {
  return isLogCurrent ? `under ${CURRENT_MS_MAX / 1000} s` : spanText(now - (logAt ?? pointAt))
}

function noteOf({ place, state, why }: FollowedDatabase): string[] {
  const subject = `PostgreSQL in ${printable(placeText(place))}`
  if (state === 'refused') return [`${subject} is not followed, because ${why}`]
  return state === 'waiting'
    ? [`${subject} is followed from the next backup on${why ? `, because ${why}` : ''}`]
    : []
}

function spanText(ms: number): string {
  const seconds = Math.max(0, Math.floor(ms / 1000))
  if (seconds < 120) return `${seconds} s`
  if (seconds < 2 * 3600) return `${Math.floor(seconds / 60)} min`
  return seconds < 48 * 3600 ? `${Math.floor(seconds / 3600)} hours` : `${Math.floor(seconds / 86_400)} days`
}
