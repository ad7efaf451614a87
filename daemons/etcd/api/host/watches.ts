import type { Response } from '#lib/http/response.ts'
import { FAILURE_TEXTS, type MemberService } from '../../member/service.ts'
import { RAFT_INTERNAL, StoreError } from '../../store/errors.ts'
import type { Event } from '../../store/event.ts'
import { pieceOfEvent } from '../../store/render.ts'
import type { WatchRequest } from '../../store/request.ts'
import type { Watcher, WatchSink } from '../../store/watcher.ts'
import type { Watchers } from '../../store/watchers.ts'
import { type ApiContext, clusterHeader, JSON_TYPE, storeTime } from '../context.ts'
import { raftHeaders } from '../keys.ts'

/** How often `Watches` checks whether the member has fallen behind. */
const CHECK_MS = 500

/**
 * `Watches` keeps a watcher in the store and an open response for each client that watches (docs/protocols/etcd.md,
 * "Watches"). It sends status and headers at once, since clients give up on a silent server. Then it sends one event,
 * with `stream` one after the other, and with `several` all that wait, so that a client need not ask once for each.
 */
export class Watches {
  readonly #service: MemberService
  readonly #render: Render
  readonly #head: string
  readonly #open = new Set<Watch>()
  readonly #timer: NodeJS.Timeout

  constructor(context: ApiContext) {
    const { service } = context
    this.#service = service
    this.#render = event => pieceOfEvent(event, storeTime(context), service.wallAheadMs)
    this.#head = JSON_TYPE + clusterHeader(service)
    this.#timer = setInterval(() => this.#isBehind && this.#endAll(), CHECK_MS).unref()
  }

  /** The other members go on while this one's disk hangs, so its watches would miss their events. */
  get #isBehind(): boolean {
    return this.#service.isDiskDown === true && this.#service.members().length > 1
  }

  /** `size` counts the clients that watch. */
  get size(): number {
    return this.#open.size
  }

  /** `begin` starts a watch, or returns the error that prevents it. */
  begin(wanted: WatchRequest, response: Response, cors: string): StoreError | undefined {
    if (this.#isBehind) return new StoreError(RAFT_INTERNAL, FAILURE_TEXTS.diskHangs, 0)
    const { store } = this.#service
    const { path, recursive, stream, waitIndex, several = false } = wanted
    const watch = new Watch(response, this.#render, this.#open, several ? store.watchers : undefined)
    const watcher = store.watch(path, recursive, stream || several, waitIndex, watch)
    if (watcher instanceof StoreError) return watcher
    const index = `X-Etcd-Index: ${watcher.startIndex}\r\n`
    response.start(200, cors + this.#head + index + raftHeaders(this.#service))
    this.#open.add(watch)
    response.onClose = () => {
      store.watchers.remove(watcher)
      this.#open.delete(watch)
    }
    response.onDrain = () => watch.wake(watcher)
    watch.wake(watcher)
    return undefined
  }

  /** `close` ends all watches when the server stops. Their clients then ask another member. */
  close(): void {
    clearInterval(this.#timer)
    this.#endAll()
  }

  #endAll(): void {
    for (const watch of [...this.#open]) watch.cancel()
  }
}

type Render = (event: Event) => string | Buffer

/** One client that watches. */
class Watch implements WatchSink {
  readonly #response: Response
  readonly #render: Render
  readonly #open: Set<Watch>
  readonly #several: Watchers | undefined
  #isGathering = false

  /**
   * @param several the `Watchers` to unregister from once all pending events are sent; undefined for a single event or
   *   a stream
   */
  constructor(response: Response, render: Render, open: Set<Watch>, several: Watchers | undefined) {
    this.#response = response
    this.#render = render
    this.#open = open
    this.#several = several
  }

  wake(watcher: Watcher): void {
    const several = this.#several
    if (several === undefined) this.#send(watcher)
    else if (watcher.waiting > 0 && !this.#isGathering) this.#gather(watcher, several)
  }

  /** `#gather` defers sending, because the store may be partway through a batch of changes. */
  #gather(watcher: Watcher, several: Watchers): void {
    this.#isGathering = true
    queueMicrotask(() => {
      this.#isGathering = false
      this.#send(watcher)
      if (watcher.waiting > 0) return
      several.remove(watcher)
      this.end()
    })
  }

  /** `#send` writes pending events while the client keeps up. The rest stay in the watcher's bounded queue. */
  #send(watcher: Watcher): void {
    const response = this.#response
    if (response.isEnded || response.isGone) return
    while (!response.needsDrain) {
      const event = watcher.take()
      if (event === undefined) break
      response.write(this.#render(event))
    }
    if (watcher.closed && watcher.waiting === 0) this.end()
  }

  /** `cancel` ends a watch whose watcher is still in the store. A response that has ended never calls `onClose`. */
  cancel(): void {
    this.#response.onClose?.()
    this.end()
  }

  end(): void {
    this.#open.delete(this)
    if (!this.#response.isEnded) this.#response.finish()
  }
}
