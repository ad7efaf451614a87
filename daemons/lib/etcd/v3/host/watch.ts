import { create, type MessageInitShape } from '@bufbuild/protobuf'
import { CODE, Status } from '../../../grpc/status.ts'
import { ERRORS } from '../errors.ts'
import { CallError, isUnavailable, statusOfReason } from '../failure.ts'
import type { Event } from '../generated/mvcc_pb.js'
import {
  Watch,
  type WatchCreateRequest,
  WatchCreateRequestSchema,
  type WatchRequestSchema,
  type WatchResponse,
  type WatchResponseSchema,
} from '../generated/watch_pb.js'
import { pauseAfter, type Stream, type V3Client } from './client.ts'

export interface WatchOptions {
  signal?: AbortSignal | undefined
  /** Default true: a member that is cut off from the others would otherwise stay silent for ever. */
  requiresLeader?: boolean | undefined
  /** Default true. If false, a lost member ends the watch with its error. */
  resumes?: boolean | undefined
  /** Hears of each failure before the watch is resumed. If it throws, the watch ends with that error. */
  onRetry?: ((error: CallError) => void) | undefined
}

/** `WatchCancelledError` reports that the server has ended a watch. After a compaction its status is `ERRORS.compacted`. */
export class WatchCancelledError extends CallError {
  readonly response: WatchResponse

  constructor(response: WatchResponse) {
    const { compactRevision, cancelReason } = response
    const other = cancelReason === '' ? ERRORS.watchCancelled : statusOfReason(cancelReason)
    super(compactRevision === 0n ? other : ERRORS.compacted)
    this.name = 'WatchCancelledError'
    this.response = response
  }
}

/** A watch ends when this many new tokens in a row were refused. */
const LOGINS_MAX = 3

/**
 * A `Watcher` follows a range across lost connections and members, with no event missing or repeated. A loop over it
 * gets the answer with `created` once, then answers with whole revisions, and those of progress, which have no events.
 *
 * The loop throws `WatchCancelledError`, or `CallError` for an abort and for failures that no other member would mend.
 */
export class Watcher implements AsyncIterable<WatchResponse> {
  readonly #client: V3Client
  /** Its `startRevision` moves on with each answer. */
  readonly #request: WatchCreateRequest
  readonly #options: WatchOptions
  #stream: Stream<typeof WatchRequestSchema, typeof WatchResponseSchema> | undefined
  #isCreated = false
  #wantsProgress = false
  #failures = 0
  #logins = 0

  constructor(
    client: V3Client,
    request: MessageInitShape<typeof WatchCreateRequestSchema>,
    options: WatchOptions = {},
  ) {
    this.#client = client
    this.#request = { ...create(WatchCreateRequestSchema, request) }
    this.#options = options
  }

  /** `requestProgress` asks for an answer without events, whose revision says how far the watch has come. */
  requestProgress(): void {
    this.#wantsProgress = this.#stream === undefined
    this.#stream?.send({ requestUnion: { case: 'progressRequest', value: {} } })
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<WatchResponse, never> {
    for (;;) {
      try {
        yield* this.#follow()
      } catch (error) {
        const isLogin = this.#client.dropsToken(error) && ++this.#logins < LOGINS_MAX
        const isLate = error instanceof CallError && error.code === CODE.deadlineExceeded
        if (!(isLogin || isLate || isUnavailable(error)) || this.#options.signal?.aborted) throw error
        if (!isLogin && this.#options.resumes === false) throw error
        if (!isLogin) this.#options.onRetry?.(error as CallError)
      } finally {
        this.#stream = undefined
      }
      await pauseAfter(++this.#failures, this.#options.signal ?? this.#client.closed)
    }
  }

  async *#follow(): AsyncGenerator<WatchResponse, never> {
    const { signal, requiresLeader = true } = this.#options
    const stream = await this.#client.stream(Watch.method.watch, { signal, requiresLeader })
    stream.send({ requestUnion: { case: 'createRequest', value: this.#request } })
    let pieces: Event[][] = []
    for await (const response of stream) {
      if (response.canceled) throw new WatchCancelledError(response)
      const revision = response.header?.revision ?? 0n
      if (response.created) {
        this.#stream = stream
        this.#failures = this.#logins = 0
        if (this.#request.startRevision === 0n) this.#request.startRevision = revision + 1n
        if (this.#wantsProgress) this.requestProgress()
        if (this.#isCreated) continue
        this.#isCreated = true
      } else {
        pieces.push(response.events)
        if (response.fragment) continue
        response.events = pieces.flat()
        pieces = []
        const reached = response.events.at(-1)?.kv?.modRevision ?? revision
        if (reached >= this.#request.startRevision) this.#request.startRevision = reached + 1n
      }
      yield response
    }
    throw new CallError(new Status(CODE.unavailable, 'the server ended the watch stream'))
  }
}
