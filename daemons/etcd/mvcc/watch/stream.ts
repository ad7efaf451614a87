import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { endOf } from '../keys.ts'
import type { Parts } from '../parts.ts'
import type { WatchAnswer, WatchEvent, WatchRequest } from '../types.ts'
import type { WatchSink, WatchStream } from '../view.ts'
import { type Style, styleOf } from './events.ts'
import type { Group, Groups } from './groups.ts'

/** A watch takes a few hundred bytes, so one stream holds a hundred megabytes at most. */
export const STREAM_WATCHES_MAX = 250_000
/** Progress requests beyond this many that wait share their answers. */
const PROGRESS_REQUESTS_MAX = 1000
const NO_WATCH = -1n

export interface Watcher {
  readonly id: bigint
  readonly stream: Stream
  readonly group: Group<Watcher>
  readonly style: Style
  readonly wantsProgress: boolean
  /** It gets no event below this revision. While it is behind, this is where it goes on. */
  next: number
  isBehind: boolean
  /** It got no event since the last progress interval. */
  isIdle: boolean
}

/** `Shared` is what the streams of a store have in common with its `Hub`. */
export interface Shared {
  readonly parts: Parts
  readonly groups: Groups<Watcher>
  readonly streams: Set<Stream>
  /** The watchers that are behind and may catch up, in the order of their turns. */
  readonly catchingUp: Set<Watcher>
  /** The streams that have something to say besides events. */
  readonly unsettled: Set<Stream>
}

/** `Stream` holds the watches of one client. It buffers no events: a watch whose sink is full falls behind. */
export class Stream implements WatchStream {
  readonly watchers = new Map<bigint, Watcher>()
  readonly #shared: Shared
  readonly #sink: WatchSink
  /** The answers to the requests since the last turn. */
  #replies: WatchAnswer[] = []
  /** The watchers that are behind and wait for `drained`. */
  readonly #parked = new Set<Watcher>()
  /** The watchers whose start revision may still be in the future. */
  readonly #early = new Set<Watcher>()
  #behindCount = 0
  #nextId = 0n
  #progressRequests = 0
  #isProgressDue = false
  #isClosed = false

  constructor(shared: Shared, sink: WatchSink) {
    this.#shared = shared
    this.#sink = sink
    shared.streams.add(this)
    shared.parts.statistics.watchStreams += 1
  }

  get isFull(): boolean {
    return this.#sink.isFull
  }

  create(request: WatchRequest): bigint | undefined {
    if (this.#isClosed) return undefined
    const { parts, groups } = this.#shared
    const { revision } = parts.state
    const range = { key: request.key === '' ? '\0' : request.key, rangeEnd: request.rangeEnd }
    const reason = endOf(range) <= range.key ? 'mvcc: watcher range is empty' : this.#refusalOf(request)
    if (reason !== undefined) {
      this.refuse(reason)
      return undefined
    }
    const watcher: Watcher = {
      id: request.watchId === 0n ? this.#freeId() : request.watchId,
      stream: this,
      group: groups.groupOf(range),
      style: styleOf(request),
      wantsProgress: request.progressNotify,
      next: request.startRevision === 0 ? revision + 1 : request.startRevision,
      isBehind: false,
      isIdle: true,
    }
    watcher.group.members.add(watcher)
    this.watchers.set(watcher.id, watcher)
    parts.statistics.watchers += 1
    if (watcher.next <= revision) this.fallBehind(watcher, watcher.next)
    else if (watcher.next > revision + 1) this.#early.add(watcher)
    this.#reply({ type: 'created', watchId: watcher.id, revision })
    return watcher.id
  }

  refuse(reason: string): void {
    this.#reply({ type: 'refused', watchId: NO_WATCH, revision: this.#shared.parts.state.revision, reason })
  }

  cancel(watchId: bigint): void {
    const watcher = this.watchers.get(watchId)
    if (watcher === undefined) return
    this.#remove(watcher)
    this.#reply({ type: 'cancelled', watchId, revision: this.#shared.parts.state.revision })
  }

  requestProgress(): void {
    this.#progressRequests = Math.min(this.#progressRequests + 1, PROGRESS_REQUESTS_MAX)
    this.#unsettle()
  }

  notifyProgress(): void {
    this.#isProgressDue = true
    this.#unsettle()
  }

  drained(): void {
    if (this.#parked.size === 0 && this.#progressRequests === 0) return
    for (const watcher of this.#parked) this.#shared.catchingUp.add(watcher)
    this.#parked.clear()
    this.#unsettle()
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    for (const watcher of this.watchers.values()) this.#remove(watcher)
    this.#shared.streams.delete(this)
    this.#shared.unsettled.delete(this)
    this.#shared.parts.statistics.watchStreams -= 1
  }

  // The hub calls the rest.

  /** `fallBehind` makes a watcher read the changes from `revision` on from the store. */
  fallBehind(watcher: Watcher, revision: number): void {
    if (watcher.isBehind) return
    watcher.next = Math.max(watcher.next, revision)
    this.#setBehind(watcher, true)
    this.#shared.catchingUp.add(watcher)
  }

  park(watcher: Watcher): void {
    this.#shared.catchingUp.delete(watcher)
    this.#parked.add(watcher)
  }

  caughtUp(watcher: Watcher): void {
    this.#shared.catchingUp.delete(watcher)
    this.#setBehind(watcher, false)
  }

  sendEvents(watcher: Watcher, events: readonly WatchEvent[], revision: number): void {
    if (this.#replies.length > 0) {
      this.sendReplies()
      if (this.watchers.get(watcher.id) !== watcher) return
    }
    watcher.isIdle = false
    this.#shared.parts.statistics.eventsTotal += events.length
    this.#sink.send({ type: 'events', watchId: watcher.id, revision, events })
  }

  overtaken(watcher: Watcher, compactRevision: number): void {
    this.#remove(watcher)
    this.#reply({ type: 'compacted', watchId: watcher.id, revision: 0, compactRevision })
  }

  sendReplies(): void {
    while (this.#replies.length > 0) {
      const replies = this.#replies
      this.#replies = []
      for (const reply of replies) if (!this.#isClosed) this.#sink.send(reply)
    }
  }

  /** `settle` runs when the watchers in step have all events up to `revision`. Requests that must wait stay unsettled. */
  settle(revision: number): void {
    this.sendReplies()
    if (this.#isProgressDue) this.#tellIdle(revision)
    while (this.#progressRequests > 0 && this.#isInStep(revision) && !this.#sink.isFull && !this.#isClosed) {
      this.#progressRequests -= 1
      this.#sink.send({ type: 'progress', watchId: NO_WATCH, revision })
      this.sendReplies()
    }
    if (this.#progressRequests === 0 && !this.#isProgressDue) this.#shared.unsettled.delete(this)
  }

  #tellIdle(revision: number): void {
    this.#isProgressDue = false
    for (const watcher of [...this.watchers.values()]) {
      const isDue =
        watcher.wantsProgress && watcher.isIdle && !watcher.isBehind && !isEarly(watcher, revision)
      watcher.isIdle = true
      if (!isDue || this.#sink.isFull || this.watchers.get(watcher.id) !== watcher) continue
      this.#sink.send({ type: 'progress', watchId: watcher.id, revision })
    }
    this.sendReplies()
  }

  #isInStep(revision: number): boolean {
    for (const watcher of this.#early) {
      if (isEarly(watcher, revision)) return false
      this.#early.delete(watcher)
    }
    return this.#behindCount === 0
  }

  #refusalOf({ watchId, startRevision }: WatchRequest): string | undefined {
    if (startRevision < 0) return ERRORS.compacted.message
    if (watchId !== 0n && this.watchers.has(watchId))
      return 'mvcc: duplicate watch ID provided on the WatchStream'
    if (this.watchers.size < STREAM_WATCHES_MAX) return undefined
    return `etcdserver: a stream may have ${STREAM_WATCHES_MAX} watches: cancel some, or open another stream`
  }

  #freeId(): bigint {
    while (this.watchers.has(this.#nextId)) this.#nextId += 1n
    return this.#nextId++
  }

  #setBehind(watcher: Watcher, isBehind: boolean): void {
    const growth = Number(isBehind) - Number(watcher.isBehind)
    watcher.isBehind = isBehind
    this.#behindCount += growth
    this.#shared.parts.statistics.slowWatchers += growth
  }

  #remove(watcher: Watcher): void {
    const { parts, groups, catchingUp } = this.#shared
    this.#setBehind(watcher, false)
    this.watchers.delete(watcher.id)
    this.#parked.delete(watcher)
    this.#early.delete(watcher)
    catchingUp.delete(watcher)
    groups.leave(watcher.group, watcher)
    parts.statistics.watchers -= 1
  }

  #reply(answer: WatchAnswer): void {
    if (this.#isClosed) return
    this.#replies.push(answer)
    this.#unsettle()
  }

  #unsettle(): void {
    if (this.#isClosed) return
    this.#shared.unsettled.add(this)
    this.#shared.parts.wake()
  }
}

/** A client resumes behind the revision of a progress answer, and must not land before its own start. */
function isEarly(watcher: Watcher, revision: number): boolean {
  return watcher.next > revision + 1
}
