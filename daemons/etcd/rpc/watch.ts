import {
  WatchCreateRequest_FilterType as Filter,
  type Watch,
  type WatchCreateRequest,
  WatchRequestSchema,
} from '#lib/etcd/v3/generated/watch_pb.js'
import type { Call, Receiver } from '#lib/grpc/call.ts'
import { Status } from '#lib/grpc/status.ts'
import type { WatchAnswer, WatchRequest } from '../mvcc/types.ts'
import type { WatchSink, WatchStream } from '../mvcc/view.ts'
import type { Who } from '../users/types.ts'
import { cutEvents, type Responses } from './codec/responses.ts'
import type { RpcContext } from './context.ts'
import { decode, type MethodsOf } from './method.ts'
import type { RpcOptions } from './options.ts'
import { clamp, keyOf } from './requests.ts'

/** Each stream lengthens its progress interval by up to this part, so that the streams do not report all at once. */
const PROGRESS_JITTER = 0.1

/** `watchService` makes the method of the Watch service. */
export function watchService(
  context: RpcContext,
  responses: Responses,
  options: RpcOptions,
): MethodsOf<typeof Watch> {
  return { watch: { takes: 'stream', open: call => new WatchCall(context, responses, options, call) } }
}

/**
 * `WatchCall` joins one client stream with the store's watches. The store orders and bounds the answers. Requests are
 * paused while the client does not read, since each of them would add an answer.
 */
class WatchCall implements Receiver, WatchSink {
  readonly #context: RpcContext
  readonly #responses: Responses
  readonly #options: RpcOptions
  readonly #call: Call
  readonly #stream: WatchStream
  /** For each create request that is not answered yet, in order: whether it has asked for fragments. */
  readonly #creating: boolean[] = []
  #fragmented: Set<bigint> | undefined
  #stopTimer: (() => void) | undefined
  #isIdentifying = false
  #isPaused = false

  constructor(context: RpcContext, responses: Responses, options: RpcOptions, call: Call) {
    this.#context = context
    this.#responses = responses
    this.#options = options
    this.#call = call
    this.#stream = context.v3.store.openWatches(this)
    call.onCancel = () => {
      this.#stopTimer?.()
      this.#stream.close()
    }
    call.onDrain = () => {
      // Requests go first, or a busy watch would keep the stream too full for its own cancellation.
      this.#pace()
      if (!call.isOver) this.#stream.drained()
    }
  }

  get isFull(): boolean {
    return this.#call.isFull
  }

  message(bytes: Uint8Array): void {
    const request = decode(WatchRequestSchema, bytes).requestUnion
    if (request.case === 'cancelRequest') this.#stream.cancel(request.value.watchId)
    else if (request.case === 'progressRequest') this.#stream.requestProgress()
    else if (request.case === 'createRequest') {
      this.#isIdentifying = true
      this.#context.identify(this.#call, who => {
        this.#isIdentifying = false
        if (this.#call.isOver) return
        this.#create(request.value, who)
        this.#pace()
      })
    }
    this.#pace()
  }

  /** The watches go on until the client hangs up. */
  ended(): void {}

  send(answer: WatchAnswer): void {
    if (answer.type === 'events') {
      this.#sendEvents(answer)
      return
    }
    if (answer.type === 'cancelled' || answer.type === 'compacted') this.#fragmented?.delete(answer.watchId)
    else if (answer.type !== 'progress' && this.#creating.shift() === true && answer.type === 'created') {
      this.#fragmented ??= new Set()
      this.#fragmented.add(answer.watchId)
    }
    this.#call.send(this.#responses.watchHead(answer))
  }

  #sendEvents(answer: WatchAnswer & { type: 'events' }): void {
    const events = this.#responses.events(answer.events)
    if (this.#fragmented?.has(answer.watchId) !== true) {
      this.#call.send(this.#responses.watchHead(answer), events)
      return
    }
    const head = this.#responses.watchHead(answer, true)
    const pieces = cutEvents(events, this.#options.requestBytesMax - head.length)
    const last = pieces.pop()
    for (const piece of pieces) this.#call.send(head, piece)
    this.#call.send(this.#responses.watchHead(answer), last)
  }

  #create(message: WatchCreateRequest, who: Who | Status): void {
    const request = watchOf(message)
    const refusal = who instanceof Status ? who : this.#context.v3.users.permitRead(request, who)
    this.#creating.push(message.fragment)
    if (refusal !== undefined) this.#stream.refuse(refusal.longForm)
    else {
      this.#stream.create(request)
      if (request.progressNotify && this.#stopTimer === undefined) this.#notifyLater()
    }
  }

  #notifyLater(): void {
    const { env } = this.#context
    const delayMs = this.#options.progressIntervalMs * (1 + PROGRESS_JITTER * env.random())
    this.#stopTimer = env.setTimer(delayMs, () => {
      this.#notifyLater()
      this.#stream.notifyProgress()
    })
  }

  #pace(): void {
    const shouldPause = this.#isIdentifying || this.#call.isFull
    if (shouldPause === this.#isPaused) return
    this.#isPaused = shouldPause
    if (shouldPause) this.#call.pause()
    else this.#call.resume()
  }
}

function watchOf(message: WatchCreateRequest): WatchRequest {
  return {
    key: keyOf(message.key) || '\0',
    rangeEnd: keyOf(message.rangeEnd),
    watchId: message.watchId,
    startRevision: clamp(message.startRevision),
    progressNotify: message.progressNotify,
    noPut: message.filters.includes(Filter.NOPUT),
    noDelete: message.filters.includes(Filter.NODELETE),
    prevKv: message.prevKv,
  }
}
