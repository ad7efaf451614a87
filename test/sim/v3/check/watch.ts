import type { WatchEvent, WatchRequest } from '../../../../daemons/etcd/mvcc/types.ts'
import { Violation } from '../../check/violation.ts'
import { contains } from '../model/keys.ts'
import type { Model } from '../model/model.ts'
import { showKey, showKv, showRange } from '../model/text.ts'

/** `WatchChecker` holds the answers of one watch against the model's events. */
export class WatchChecker {
  readonly request: WatchRequest
  /** All events below `next` have come. It is 0 until a watch without a start revision has been created. */
  next: number
  readonly #model: Model
  /** The watch continues one of another stream, and has had no event yet. */
  #isResuming: boolean
  #start: number
  #bookmark = 0
  readonly #seen = new Set<string>()

  constructor(model: Model, request: WatchRequest, isResumed: boolean) {
    this.#model = model
    this.request = request
    this.next = request.startRevision
    this.#start = request.startRevision
    this.#isResuming = isResumed
  }

  /** `created` takes the revision of the first answer. */
  created(revision: number): void {
    this.#checkKnown(revision)
    this.#start ||= revision + 1
    this.next = this.#start
  }

  /** `events` takes one answer, with its fragments joined, and the revision of its header. */
  events(events: readonly WatchEvent[], revision: number): void {
    for (const event of events) this.#checkWanted(event)
    for (let at = 0; at < events.length;) {
      const { modRevision } = events[at]!.kv
      const from = at
      while (events[at]?.kv.modRevision === modRevision) at += 1
      this.#takeRevision(modRevision, events.slice(from, at), events.slice(at))
    }
    if (revision < this.next - 1 && revision < events.at(-1)!.kv.modRevision)
      this.#fail('watch-ordered', `has the header revision ${revision}, below its events`)
    this.#passTo(revision, 'watch-reliable')
  }

  /** `progress` takes a progress answer, of this watch or of its whole stream. */
  progress(revision: number): void {
    if (this.#seen.size > 0 && revision < this.next - 1)
      this.#fail('watch-bookmarkable', `is told of progress to ${revision} after ${this.next - 1}`)
    this.#passTo(revision, 'watch-bookmarkable')
    this.#bookmark = revision
  }

  /** `compacted` takes the answer that ends a watch whose next revision is gone. */
  compacted(compactRevision: number): void {
    if (this.next >= compactRevision || compactRevision > this.#model.state.compactRevision)
      this.#fail('watch-reliable', `needs ${this.next} and is cancelled as compacted at ${compactRevision}`)
  }

  #checkWanted({ kv }: WatchEvent): void {
    const event = `${showKey(kv.key)} at ${kv.modRevision}`
    if (this.#seen.has(event)) this.#fail('watch-unique', `gets ${event} twice`)
    this.#seen.add(event)
    if (kv.modRevision < this.#start || !this.#wants(kv))
      this.#fail(this.#isResuming ? 'watch-resumable' : 'watch-filter', `did not ask for ${event}`)
    if (kv.modRevision <= this.#bookmark)
      this.#fail('watch-bookmarkable', `gets ${event} after progress to ${this.#bookmark}`)
  }

  #takeRevision(revision: number, events: readonly WatchEvent[], later: readonly WatchEvent[]): void {
    if (revision < this.next || later.some(({ kv }) => kv.modRevision <= revision))
      this.#fail('watch-ordered', `gets revision ${revision} out of order`)
    this.#passTo(revision - 1, this.#isResuming ? 'watch-resumable' : 'watch-reliable')
    const expected = this.#expectedAt(revision)
    const [got, wanted] = [events, expected].map(list => list.map(({ kv }) => showKv(kv)).join(', '))
    if (got !== wanted) {
      const checker = events.length < expected.length ? 'watch-atomic' : 'watch-reliable'
      this.#fail(
        checker,
        `gets other events at ${revision} than there were`,
        `got: ${got}`,
        `model: ${wanted}`,
      )
    }
    // The value before an event is that of the revision before, which a compaction at the event takes away.
    const mayLack = revision <= this.#model.state.compactRevision
    for (const [at, { kv, prevKv }] of events.entries()) {
      const before = showKv(this.request.prevKv ? expected[at]!.prevKv : undefined)
      if (showKv(prevKv) !== before && !(prevKv === undefined && mayLack))
        this.#fail('watch-prev', `gets ${showKv(prevKv)} before ${showKv(kv)}`, `model: ${before}`)
    }
    this.next = revision + 1
    this.#isResuming = false
  }

  /** `#passTo` moves past revisions that must have had nothing for this watch. */
  #passTo(revision: number, checker: string): void {
    this.#checkKnown(revision)
    for (; this.next <= revision; this.next++) {
      const [missed] = this.#expectedAt(this.next)
      if (missed !== undefined) this.#fail(checker, `reaches ${revision} without ${showKv(missed.kv)}`)
    }
  }

  #checkKnown(revision: number): void {
    if (revision > this.#model.state.revision)
      this.#fail('watch-bookmarkable', `is told of revision ${revision}, which nobody has applied`)
  }

  #expectedAt(revision: number): WatchEvent[] {
    return this.#model.eventsAt(revision).filter(({ kv }) => this.#wants(kv))
  }

  #wants({ key, version }: WatchEvent['kv']): boolean {
    return contains(this.request, key) && !(version === 0 ? this.request.noDelete : this.request.noPut)
  }

  #fail(checker: string, what: string, ...details: string[]): never {
    const { request } = this
    const name = `watch ${request.watchId} of ${showRange(request)} from ${this.#start}`
    throw new Violation(checker, `${name} ${what}`, details)
  }
}
