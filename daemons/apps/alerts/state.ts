/*
 * The value of /_orlop/alerts/state. Waits are counted in minutes of polling, and not by the clock: the next holder's
 * clock may differ, and the time in which nobody polled says nothing about a trouble.
 */

import type { Notice } from '#lib/alerts/shapes.ts'

const FORMAT = 1

export interface State {
  troubles: Tracked[]
  /** By `Hook.id`. */
  outboxes: Record<string, Outbox>
  /** When open troubles are told again, in milliseconds since 1970; 0 while no bad one is open. */
  remindAt: number
  /** Why the last ping has failed. */
  pingFailure?: string
  /** The last release that was seen on all machines. */
  announced?: string
  /** The keys of the last events, such as failovers. */
  told?: string[]
}

export interface Tracked {
  notice: Notice
  /** The worst level that has been told. Absent until it opens. */
  opened?: Notice['level']
  /** Minutes since it was first seen, gaps included. */
  waited: number
  /** Minutes since it was first missed; absent while it is seen. */
  missed?: number
  /** As in `AlertHints`. */
  source?: string
  /** The planned restart that explained it last, the minutes since it first did, and whether it does no more. */
  restart?: { of: string; minutes: number; isOver: boolean }
}

export interface Change {
  kind: 'opened' | 'still' | 'closed'
  notice: Notice
  /** It makes the change good news. A sender of an older release ignores it, and tells the notice once. */
  news?: { version: string; fixes: string }
}

/** `Outbox` has what one URL has not been told yet. */
export interface Outbox {
  changes: Change[]
  /** How many changes found no room. */
  dropped: number
  /** Minutes until the next try. */
  dueIn: number
  /** The tries that have failed in a row, and the reason of the last. */
  failures: number
  failure?: string
  deliveredAt?: number
}

export const NO_STATE: State = { troubles: [], outboxes: {}, remindAt: 0 }

/** `encodeState` returns the key's value. */
export function encodeState(state: State): string {
  return JSON.stringify({ format: FORMAT, ...state })
}

/** `decodeState` starts over after a value that is damaged or of a newer release. Open troubles are then told again. */
export function decodeState(text: string): State {
  try {
    const { format, ...state } = JSON.parse(text) as State & { format: unknown }
    const outboxes = Object.values(state.outboxes)
    const queued = outboxes.flatMap(({ changes }) => changes)
    const notices = [...state.troubles, ...queued].map(({ notice }) => notice)
    const numbers = [
      state.remindAt,
      ...notices.map(({ since }) => since),
      ...state.troubles.flatMap(({ waited, missed = 0, restart }) => [waited, missed, restart?.minutes ?? 0]),
      ...outboxes.flatMap(({ changes, dropped, dueIn, failures }) => [
        changes.length,
        dropped,
        dueIn,
        failures,
      ]),
    ]
    const texts = [
      state.announced ?? '',
      ...(state.told ?? []),
      ...notices.flatMap(({ key, level, what, why }) => [key, level, what, why]),
      ...queued.flatMap(({ news }) => (news === undefined ? [] : [news.version, news.fixes])),
    ]
    const isValid = numbers.every(Number.isFinite) && texts.every(one => typeof one === 'string')
    return format === FORMAT && isValid ? state : NO_STATE
  } catch {
    return NO_STATE
  }
}
