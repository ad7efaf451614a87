import { Watch, type WatchResponse } from '#lib/etcd/v3/generated/watch_pb.js'
import type { WatchRequest } from '../../../../daemons/etcd/mvcc/types.ts'
import { Violation } from '../../check/violation.ts'
import { WatchChecker } from '../check/watch.ts'
import { showRange } from '../model/text.ts'
import type { Client, Stream } from './client.ts'
import { type Served, servedBy } from './scene.ts'
import type { Story } from './story.ts'
import { kvOf, rangeOf, revisionOf } from './wire.ts'

/** A calm member that has applied everything must have told a reading client so within this time. */
const PROGRESS_MS_MAX = 8000
const LOOK_MS = 100
/** The longest time for which a slow client does not read. */
const STALL_MS_MAX = 3000
/** These reasons refuse a watch while users change. */
const OF_USERS = /revision of auth store is old|user name is empty/

/** A `Wish` is a watch that a client wants, on whichever stream. */
export type Wish = Omit<WatchRequest, 'watchId'> & { isResumed?: boolean }

interface Running {
  readonly checker: WatchChecker
  isCreated: boolean
  isCancelled: boolean
  fragments: WatchResponse['events']
}

/** `Watches` is a client's watch stream. It passes every answer to the checker of its watch. */
export class Watches {
  /** `compacted` holds the watches that a compaction has ended, each starting at that compaction. */
  readonly compacted: Wish[] = []
  readonly #client: Client
  readonly #stream: Stream<typeof Watch.method.watch> | undefined
  readonly #served: Served | undefined
  readonly #running = new Map<bigint, Running>()
  readonly #refused: Wish[] = []
  #lastId = 0n
  #installs: number
  #isEnded = false
  /** The revision of the last answer to a progress request. */
  #progress = 0

  constructor(client: Client, needsLeader: boolean) {
    this.#client = client
    this.#stream = client.open(Watch.method.watch, {
      needsLeader,
      window: client.random.pick([1, 2, 5, 100]),
      onMessage: response => this.#take(response),
      onEnd: () => {
        this.#isEnded = true
      },
    })
    this.#served = client.node && servedBy(client.node)
    this.#installs = this.#served?.installs ?? 0
  }

  get isOpen(): boolean {
    return this.#stream !== undefined && !this.#isEnded && !this.#stream.connection.isLost
  }

  get size(): number {
    return this.#running.size
  }

  create(wish: Wish): void {
    const { scene, random } = this.#client
    const watchId = ++this.#lastId
    const checker = new WatchChecker(scene.ledger.model, { ...wish, watchId }, wish.isResumed === true)
    this.#running.set(watchId, { checker, isCreated: false, isCancelled: false, fragments: [] })
    const value = {
      ...rangeOf(wish),
      watchId,
      startRevision: BigInt(wish.startRevision),
      progressNotify: wish.progressNotify,
      prevKv: wish.prevKv,
      filters: [...(wish.noPut ? [0] : []), ...(wish.noDelete ? [1] : [])],
      fragment: random.chance(0.5),
    }
    this.#stream?.write({ requestUnion: { case: 'createRequest', value } })
  }

  cancelAny(): void {
    if (this.#running.size === 0) return
    const [watchId, running] = this.#client.random.pick([...this.#running])
    running.isCancelled = true
    this.#stream?.write({ requestUnion: { case: 'cancelRequest', value: { watchId } } })
  }

  requestProgress(): void {
    this.#stream?.write({ requestUnion: { case: 'progressRequest', value: {} } })
  }

  /** `stall` stops reading for a while, so that the member must hold events back. */
  stall(): void {
    this.#stream?.connection.stall(this.#client.random.below(STALL_MS_MAX))
  }

  /** `close` hangs up, and returns the wishes that continue its watches on another stream. */
  close(): Wish[] {
    this.#stream?.connection.hangUp()
    this.#client.move()
    const left = [...this.#running.values()].filter(({ isCancelled }) => !isCancelled)
    return [...this.#refused, ...left.map(resumptionOf)]
  }

  /** `finish` is for a calm cluster: a member that has applied everything must say so to all watches. */
  *finish(): Story {
    const { ledger } = this.#client.scene
    const { revision } = ledger.state
    const running = [...this.#running.values()]
    if (running.length === 0 || running.some(({ checker }) => checker.request.startRevision > revision + 1))
      return
    const hasAll = () => ledger.states[ledger.positionAt(this.#served!.appliedIndex)]!.revision >= revision
    // A member that waits to be added never catches up.
    if (!(yield* this.#until(hasAll))) return
    this.requestProgress()
    if ((yield* this.#until(() => this.#progress >= revision || this.size === 0)) || !this.isOpen) return
    const states = running.map(({ checker }) => `${showRange(checker.request)} waits for ${checker.next}`)
    throw new Violation('watch-reliable', `${this.#client.node?.id} tells no progress to ${revision}`, states)
  }

  *#until(isReached: () => boolean): Story<boolean> {
    for (let ms = 0; ms < PROGRESS_MS_MAX && this.isOpen; ms += LOOK_MS) {
      if (isReached()) return true
      yield* this.#client.sleep(LOOK_MS)
    }
    return false
  }

  #take(response: WatchResponse): void {
    const { paths, log } = this.#client.scene
    const { watchId, created, canceled } = response
    const revision = revisionOf(response)
    log?.(() => `watcher at ${this.#client.node?.id}: ${show(response)}`)
    if (this.#stream!.connection.isFull) paths.fired('watch-held-back')
    if (created && canceled) this.#takeRefusal(response.cancelReason)
    else if (watchId === -1n) {
      this.#progress = revision
      for (const running of this.#running.values())
        if (running.isCreated) this.#takeProgress(running, revision)
    } else this.#takeOfWatch(response)
  }

  #takeOfWatch(response: WatchResponse): void {
    const { watchId, created, canceled } = response
    const revision = revisionOf(response)
    const running = this.#running.get(watchId)
    if (running === undefined || running.isCreated === created)
      throw new Violation('watch-ordered', `an answer comes outside the life of its watch: ${show(response)}`)
    running.isCreated = true
    if (created) running.checker.created(revision)
    else if (canceled) this.#takeEnd(running, Number(response.compactRevision))
    else if (response.events.length === 0) this.#takeProgress(running, revision)
    else this.#takeEvents(running, response)
  }

  /** `#takeRefusal` relies on the order: a refusal names no watch. */
  #takeRefusal(reason: string): void {
    const running = this.#running.values().find(({ isCreated }) => !isCreated)
    if (running === undefined || !OF_USERS.test(reason))
      throw new Violation('watch-reliable', `a watch is refused: ${reason}`)
    this.#running.delete(running.checker.request.watchId)
    this.#refused.push(resumptionOf(running))
  }

  #takeProgress({ checker, fragments }: Running, revision: number): void {
    if (fragments.length > 0) throw new Violation('watch-atomic', 'a progress answer comes between fragments')
    checker.progress(revision)
    this.#client.scene.paths.fired('watch-progress')
  }

  #takeEnd({ checker, isCancelled }: Running, compactRevision: number): void {
    this.#running.delete(checker.request.watchId)
    if (isCancelled && compactRevision === 0) return
    checker.compacted(compactRevision)
    this.#client.scene.paths.fired('watch-compacted')
    this.compacted.push({ ...checker.request, startRevision: compactRevision, isResumed: false })
  }

  #takeEvents(running: Running, response: WatchResponse): void {
    const { paths } = this.#client.scene
    running.fragments.push(...response.events)
    if (response.fragment) {
      paths.fired('watch-fragmented')
      return
    }
    const events = running.fragments.splice(0).map(({ type, kv, prevKv }) => {
      if ((type === 1) !== (kv!.version === 0n))
        throw new Violation('watch-reliable', 'an event has the wrong type')
      return { kv: kvOf(kv!), prevKv: prevKv && kvOf(prevKv) }
    })
    running.checker.events(events, revisionOf(response))
    paths.fired('watch-events')
    if ((running.checker.request as Wish).isResumed === true) paths.fired('watch-resumed')
    if (this.#served!.installs > this.#installs) paths.fired('watch-over-snapshot')
    this.#installs = this.#served!.installs
  }
}

function resumptionOf({ checker }: Running): Wish {
  return { ...checker.request, startRevision: checker.next, isResumed: checker.next > 0 }
}

function show(response: WatchResponse): string {
  const { watchId, created, canceled, compactRevision, events } = response
  const words = [`watch ${watchId} at ${revisionOf(response)}`, ...events.map(({ kv }) => kv!.modRevision)]
  if (created) words.push('created')
  if (canceled) words.push(`cancelled, compacted at ${compactRevision}`)
  return words.join(' ')
}
