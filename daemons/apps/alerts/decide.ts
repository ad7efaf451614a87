// The decision of what to tell, and when: docs/alerts.md, "When a message comes".

import type { Notice } from '#lib/alerts/shapes.ts'
import { printable } from '#lib/printable.ts'
import type { Trouble } from '#lib/troubles/shapes.ts'
import { type Arrival, newsOf } from './news.ts'
import type { Change, Outbox, State, Tracked } from './state.ts'

const OPEN_MINUTES = { bad: 2, warn: 10 }
const RESTART_MINUTES = 15
const CLOSE_MINUTES = 5
const GATHER_MINUTES = 1
const RETRY_MINUTES_MAX = 30
const REMIND_MINUTES = 24 * 60
/** These four keep the state below etcd's limit for a value. */
const TROUBLES_MAX = 100
const CHANGES_MAX = 50
const EVENTS_MAX = 500
const TEXT_LENGTH_MAX = 300

/** `Look` is the result of one poll of the cluster for troubles. */
export interface Look {
  /** The worst first. */
  troubles: readonly Trouble[]
  /** The sources that could not be seen. */
  unseen: readonly string[]
  arrival?: Arrival | undefined
  /** Things that have happened. Each is told once, and never resolved. */
  events?: readonly Trouble[] | undefined
  /** The time since this machine's last poll; 0 for its first. */
  minutes: number
  now: number
  /** 60,000, except in tests. */
  minuteMs: number
  /** The IDs of the URLs. */
  hooks: readonly string[]
  isMuted: boolean
}

/** `afterLook` opens and closes troubles after a poll, and puts each change into every outbox. */
export function afterLook(state: State, look: Look): State {
  const present = new Map(
    look.troubles.filter(({ alert }) => alert?.kind !== 'intended').map(trouble => [trouble.key, trouble]),
  )
  const known = new Map(state.troubles.map(tracked => [tracked.notice.key, tracked]))
  const [troubles, changes]: [Tracked[], Change[]] = [[], []]
  for (const key of new Set([...present.keys(), ...known.keys()])) {
    const [old, trouble] = [known.get(key), present.get(key)]
    const next = trouble === undefined ? missing(old!, look) : seen(old, trouble, look)
    if (next !== undefined) troubles.push(next)
    if (next === undefined && old?.opened) changes.push({ kind: 'closed', notice: old.notice })
    if (next !== undefined && next.opened !== old?.opened)
      changes.push({ kind: 'opened', notice: next.notice })
  }
  const kept = withinBound(troubles, known)
  const followed = changes.filter(
    ({ notice }) => known.has(notice.key) || kept.some(one => one.notice === notice),
  )
  const open = kept.filter(({ opened }) => opened !== undefined)
  const { remindAt, reminders } = remind(state.remindAt, open, look)
  const news = newsOf(look.arrival, state.announced, look.now)
  const { told = [] } = state
  const untold = (look.events ?? []).filter(({ key }) => !told.includes(key))
  const events = untold.map(
    (event): Change => ({ kind: 'opened', notice: noticeOf(event, event.since ?? look.now) }),
  )
  const outboxes = look.hooks.map(id => {
    const old = state.outboxes[id]
    // A new URL is told all that is open, but not of a release that has arrived before it.
    if (old === undefined)
      return [
        id,
        queue(
          EMPTY,
          open.map(({ notice }) => ({ kind: 'opened', notice })),
          look,
        ),
      ]
    return [id, queue(old, [...followed, ...reminders, ...events, ...news], look)]
  })
  const announced = look.arrival && { announced: look.arrival.version }
  const memory = untold.length > 0 && { told: [...told, ...untold.map(({ key }) => key)].slice(-EVENTS_MAX) }
  return {
    ...state,
    ...announced,
    ...memory,
    troubles: kept,
    outboxes: Object.fromEntries(outboxes),
    remindAt,
  }
}

/** `isDue` tells whether an outbox is to be sent now. */
export function isDue({ changes, dueIn }: Outbox, isMuted: boolean): boolean {
  return changes.length > 0 && dueIn <= 0 && !isMuted
}

/** `afterTry` empties an outbox that was delivered. One that was not keeps all, and waits twice as long as before. */
export function afterTry(outbox: Outbox, failure: string | undefined, now: number): Outbox {
  if (failure === undefined) return { ...EMPTY, deliveredAt: now }
  const dueIn = Math.min(2 ** outbox.failures, RETRY_MINUTES_MAX)
  return { ...outbox, dueIn, failures: outbox.failures + 1, failure: shortened(failure) }
}

const EMPTY: Outbox = { changes: [], dropped: 0, dueIn: 0, failures: 0 }

function seen(old: Tracked | undefined, trouble: Trouble, { minutes, now }: Look): Tracked | undefined {
  const { kind, source, restartOf } = trouble.alert ?? {}
  // A machine that dies soon after a restart is not away since that restart.
  const startsOver = old?.opened === undefined && old?.missed !== undefined
  const notice = noticeOf(trouble, (startsOver ? undefined : old?.notice.since) ?? trouble.since ?? now)
  const base = { notice, ...(source !== undefined && { source }) }
  if (kind === 'effect') return old?.opened && { ...base, waited: old.waited, opened: old.opened }
  if (old?.opened !== undefined) {
    // A warning that turns bad is news, unless a planned restart has made it so.
    const isWorse = notice.level === 'bad' && restartOf === undefined
    return { ...base, waited: old.waited, opened: isWorse ? 'bad' : old.opened }
  }
  if (kind === 'urgent') return { ...base, waited: 0, opened: notice.level }
  if (restartOf !== undefined) {
    // Each machine of an update has its own quarter of an hour, unless the trouble has lasted from one to the next.
    const goesOn = old?.restart !== undefined && (old.restart.of === restartOf || old.missed === undefined)
    const restart = { of: restartOf, minutes: goesOn ? old.restart!.minutes + minutes : 0, isOver: false }
    return {
      ...base,
      waited: 0,
      restart,
      ...(restart.minutes >= RESTART_MINUTES && { opened: notice.level }),
    }
  }
  // The usual wait begins when no restart explains the trouble any more.
  const waited = old === undefined || old.restart?.isOver === false ? 0 : old.waited + minutes
  const restart = old?.restart && { restart: { ...longer(old.restart, minutes), isOver: true } }
  return {
    ...base,
    ...restart,
    waited,
    ...(waited >= OPEN_MINUTES[notice.level] && { opened: notice.level }),
  }
}

/** Returns undefined for a trouble that is over. */
function missing(old: Tracked, { minutes, unseen }: Look): Tracked | undefined {
  if (old.opened !== undefined && old.source !== undefined && unseen.includes(old.source)) return old
  const missed = old.missed === undefined ? 0 : old.missed + minutes
  if (missed >= CLOSE_MINUTES) return undefined
  // A gap does not restart the wait, or a crash loop would never open.
  const restart = old.restart && { restart: longer(old.restart, minutes) }
  return { ...old, ...restart, missed, waited: old.waited + minutes }
}

function longer<T extends { minutes: number }>(restart: T, minutes: number): T {
  return { ...restart, minutes: restart.minutes + minutes }
}

/** A new trouble finds room only when an old one has ended, so that each that was opened is closed too. */
function withinBound(troubles: readonly Tracked[], known: ReadonlyMap<string, Tracked>): Tracked[] {
  let room = TROUBLES_MAX - troubles.filter(({ notice }) => known.has(notice.key)).length
  return troubles.filter(({ notice }) => known.has(notice.key) || room-- > 0)
}

function remind(at: number, open: readonly Tracked[], { now, minuteMs }: Look) {
  const bad = open.filter(({ notice }) => notice.level === 'bad')
  const next = now + REMIND_MINUTES * minuteMs
  if (bad.length === 0) return { remindAt: 0, reminders: [] }
  // A clock that was ahead must not put the reminder off.
  if (at === 0 || at > now) return { remindAt: Math.min(at || next, next), reminders: [] }
  return { remindAt: next, reminders: bad.map(({ notice }): Change => ({ kind: 'still', notice })) }
}

function queue(outbox: Outbox, added: readonly Change[], { minutes, isMuted }: Look): Outbox {
  let { changes } = outbox
  for (const change of added) {
    const isOwn = ({ notice }: Change): boolean => notice.key === change.notice.key
    const others = changes.filter(one => !isOwn(one))
    const untold = changes.filter(one => isOwn(one) && one.kind === 'opened')
    if (change.kind === 'opened') changes = [...others, change]
    else if (change.kind === 'still') changes = changes.some(isOwn) ? changes : [...changes, change]
    // Whoever mutes alerts does not want to hear afterwards of what came and went.
    else changes = isMuted && untold.length > 0 ? others : [...others, ...untold, change]
  }
  if (changes.length === 0)
    return { ...EMPTY, ...(outbox.deliveredAt && { deliveredAt: outbox.deliveredAt }) }
  return {
    ...outbox,
    changes: changes.toSorted((a, b) => rankOf(a) - rankOf(b)).slice(0, CHANGES_MAX),
    dropped: outbox.dropped + Math.max(0, changes.length - CHANGES_MAX),
    dueIn: outbox.changes.length === 0 ? GATHER_MINUTES : Math.max(0, outbox.dueIn - minutes),
  }
}

/** What is cut from an outbox or from a message is the least important. */
function rankOf({ kind, notice, news }: Change): number {
  if (news !== undefined) return 4
  return kind === 'closed' ? 3 : kind === 'still' ? 2 : notice.level === 'bad' ? 0 : 1
}

function noticeOf({ key, level, what, why, alert, ...rest }: Trouble, since: number): Notice {
  const command = alert?.command ?? rest.command
  const texts = { what: shortened(what), why: shortened(alert?.why ?? why) }
  return {
    key,
    level: level === 'bad' ? 'bad' : 'warn',
    ...texts,
    since,
    ...(command && { command: shortened(command) }),
  }
}

function shortened(text: string): string {
  return printable(text.length > TEXT_LENGTH_MAX ? `${text.slice(0, TEXT_LENGTH_MAX)}…` : text).toWellFormed()
}
