import { ClusterError, EndpointError } from '../../../errors.ts'
import type { KeyWatcher } from '../../../store.ts'
import type { KeysResponse } from '../../../types.ts'
import { ERRORS } from '../../errors.ts'
import { abortError, CallError, isError } from '../../failure.ts'
import type { ResponseHeader } from '../../generated/header_pb.js'
import { KV } from '../../generated/kv_pb.js'
import type { WatchResponse } from '../../generated/watch_pb.js'
import { type CallOptions, pauseAfter, type V3Client } from '../../host/client.ts'
import { Watcher } from '../../host/watch.ts'
import { textOf } from '../../keys.ts'
import { isRefused, refuse } from '../failures.ts'
import { eventOf } from '../nodes.ts'
import { contentsRange, fileKey, isWatched, watchedRange } from '../paths.ts'
import { abortedError, type Caller } from './caller.ts'

export interface PathWatch {
  path: string
  recursive: boolean
  /** 0 is now. */
  afterIndex: number
  /** The time between requests for progress. */
  progressMs: number
}

interface OpenStream {
  answers: AsyncIterator<WatchResponse, never>
  ending: AbortController
}

/** A `KeyWatcher` has no `close`, so the stream of one that nobody reads ends after this time. */
const UNREAD_MS_MAX = 5_000
/** A call fails when this many streams in a row broke before they had lasted `STEADY_MS`. */
const BREAKS_MAX = 5
const STEADY_MS = 1_000

/** A `PathWatcher` follows a path by a stream, which it opens again wherever it has left off. */
export class PathWatcher implements KeyWatcher {
  readonly #caller: Caller
  readonly #watch: PathWatch
  /** Received events, by revision. The next revision is last, and so is the next event in it. */
  #unread: KeysResponse[][] = []
  /** All events up to this revision have been received. */
  #index: number
  /** The header of the last linearizable read. */
  #seen: ResponseHeader | undefined
  #stream: OpenStream | undefined
  #stopLingering: (() => void) | undefined

  constructor(caller: Caller, watch: PathWatch) {
    this.#caller = caller
    this.#watch = watch
    this.#index = watch.afterIndex
  }

  /** @throws EtcdError with code 401 when events are lost: read the key again, and watch from that answer's index */
  async next(signal?: AbortSignal): Promise<KeysResponse> {
    await this.#fill(signal)
    const events = this.#unread.at(-1)!
    if (events.length === 1) this.#unread.pop()
    return events.pop()!
  }

  /** @throws like `next` */
  async nextAll(signal?: AbortSignal): Promise<KeysResponse[]> {
    await this.#fill(signal)
    return this.#unread.pop()!.reverse()
  }

  /** `#fill` waits for an unread event. */
  async #fill(signal: AbortSignal | undefined): Promise<void> {
    if (this.#unread.length > 0) return
    this.#stopLingering?.()
    const end = (): void => this.#stream?.ending.abort()
    signal?.addEventListener('abort', end)
    const timer: { id?: NodeJS.Timeout } = {}
    this.#stopLingering = () => {
      clearTimeout(timer.id)
      signal?.removeEventListener('abort', end)
    }
    try {
      await this.#receive(signal)
      timer.id = setTimeout(end, UNREAD_MS_MAX).unref()
    } catch (error) {
      end()
      this.#stopLingering()
      throw error
    }
  }

  async #receive(signal: AbortSignal | undefined): Promise<void> {
    for (let breaks = 0; this.#unread.length === 0;) {
      if (this.#stream === undefined || this.#stream.ending.signal.aborted)
        this.#stream = await this.#open(signal)
      if (signal?.aborted) throw abortedError(signal)
      const { answers, ending } = this.#stream
      const askedAt = performance.now()
      try {
        await this.#take((await answers.next()).value, signal)
      } catch (error) {
        if (!(error instanceof CallError)) throw error
        if (signal?.aborted) throw abortedError(signal)
        if (ending.signal.aborted) continue
        // Opening the next stream finds the reason, be it a compaction or a member that is gone.
        ending.abort()
        breaks = performance.now() - askedAt < STEADY_MS ? breaks + 1 : 1
        if (breaks === BREAKS_MAX)
          throw new ClusterError([
            new EndpointError(`client: the watch keeps breaking: ${error.message}`, false),
          ])
        if (breaks > 1) await pauseAfter(breaks, signal ?? this.#caller.moved)
      }
    }
  }

  async #take({ events, header }: WatchResponse, signal: AbortSignal | undefined): Promise<void> {
    const { path, recursive } = this.#watch
    const watched = events.filter(({ kv }) => isWatched(path, recursive, textOf(kv!.key))).map(eventOf)
    const told: KeysResponse[] = []
    for (const event of watched) {
      const isMarkerGone = event.node.dir && event.action === 'delete'
      if (!isMarkerGone || (await this.#isEmptied(event, signal))) told.push(event)
    }
    this.#unread = [...Map.groupBy(told.reverse(), ({ index }) => index).values()]
    this.#index = Math.max(this.#index, Number(events.at(-1)?.kv?.modRevision ?? header!.revision))
  }

  /** Somebody may delete a marker alone. Reporting that as the end of the directory would make a copy drop its files. */
  async #isEmptied({ node, index }: KeysResponse, signal: AbortSignal | undefined): Promise<boolean> {
    const request = { ...contentsRange(node.key), revision: BigInt(index), countOnly: true }
    try {
      return (await this.#caller.call(KV.method.range, request, { signal })).count === 0n
    } catch (error) {
      throw isRefused(error, ERRORS.compacted, ERRORS.futureRevision)
        ? this.#lost('was compacted', index)
        : error
    }
  }

  async #open(signal: AbortSignal | undefined): Promise<OpenStream> {
    const stream = await this.#caller.perform(
      async (client, options) => {
        await this.#checkHistory(client, options)
        return await this.#create(client, options)
      },
      { signal },
    )
    const { ending } = stream
    this.#caller.moved.addEventListener('abort', () => ending.abort(), { signal: ending.signal })
    return stream
  }

  /** `#checkHistory` makes sure that the member has all events after `#index`. A watch alone would wait in silence. */
  async #checkHistory(client: V3Client, options: CallOptions): Promise<void> {
    const request = { key: fileKey(this.#watch.path), countOnly: true }
    const header = (await client.call(KV.method.range, request, options)).header!
    const now = Number(header.revision)
    const { clusterId, raftTerm } = this.#seen ?? header
    // A restored cluster may have passed the known revision again, but it has another ID or counts its terms from the start.
    if (now < this.#index || header.clusterId !== clusterId || header.raftTerm < raftTerm)
      throw this.#lost('is of a cluster that has been restored or replaced', now)
    this.#seen = header
    this.#index ||= now
    if (this.#index === now) return
    // The original accepts a watch from the very revision of a compaction, and some versions omit a delete there.
    await client
      .call(KV.method.range, { ...request, revision: BigInt(this.#index) }, options)
      .catch(error => {
        throw isError(error, ERRORS.compacted) ? this.#lost('was compacted', now) : error
      })
  }

  async #create(client: V3Client, { signal, timeoutMs }: CallOptions): Promise<OpenStream> {
    const { path, recursive, progressMs } = this.#watch
    const ending = new AbortController()
    const startRevision = BigInt(this.#index + 1)
    const request = { ...watchedRange(path, recursive), startRevision, prevKv: true, fragment: true }
    const watcher = new Watcher(client, request, { signal: ending.signal, resumes: false })
    const answers = watcher[Symbol.asyncIterator]()
    const end = (): void => ending.abort(new DOMException('the time is over', 'TimeoutError'))
    const deadline = timeoutMs ? setTimeout(end, timeoutMs) : undefined
    signal?.addEventListener('abort', end)
    try {
      if (signal?.aborted) throw abortError(signal)
      await answers.next()
    } catch (error) {
      throw isError(error, ERRORS.compacted) ? this.#lost('was compacted', 0) : error
    } finally {
      clearTimeout(deadline)
      signal?.removeEventListener('abort', end)
    }
    // Progress moves `#index` on while nothing happens here, so that the next stream begins after the last compaction.
    const timer = setInterval(
      () => (client.closed.aborted ? ending.abort() : watcher.requestProgress()),
      progressMs,
    )
    timer.unref()
    ending.signal.addEventListener('abort', () => clearInterval(timer))
    return { answers, ending }
  }

  #lost(reason: string, index: number): Error {
    return refuse('historyCleared', `revision ${this.#index} ${reason}`, index)
  }
}
