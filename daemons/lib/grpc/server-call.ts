import type { Peer } from '../http/request.ts'
import type { Timed } from '../http2/deadlines.ts'
import type { HeaderList } from '../http2/fields.ts'
import { ERROR, INITIAL_WINDOW } from '../http2/frame.ts'
import type { Stream, StreamHandler } from '../http2/stream.ts'
import type { Call, Method, Receiver } from './call.ts'
import { isGrpc, NOT_GRPC, OK, onlyTrailersOf, parseTimeout, RESPONSE_HEAD, trailersOf } from './headers.ts'
import { checkPrefix, Inbox, inflate, Outbox, PREFIX_BYTES } from './messages.ts'
import type { Session } from './session.ts'
import { CODE, Status } from './status.ts'

const INTERNAL = new Status(CODE.internal, 'internal error; see the log of the server')
const CUT_SHORT = new Status(CODE.internal, 'grpc: the request ended before its message was complete')
const NOT_STARTED = new Status(CODE.unavailable, 'the server has not started')
const TOO_MANY_CALLS = new Status(CODE.resourceExhausted, 'grpc: too many calls wait on this connection')
const TOO_MUCH_INPUT = new Status(CODE.resourceExhausted, 'grpc: too much is being sent; try again')
const TOO_MUCH_OUTPUT = new Status(CODE.resourceExhausted, 'grpc: too many answers are unread; try again')
const STALLED = new Status(CODE.resourceExhausted, 'grpc: the call has stalled, and memory is short')
const EMPTY = new Uint8Array(0)
/** Inflating this many bytes counts as one chore of the connection. */
const INFLATED_BYTES_A_CHORE = 2048
/** So many large answers may be unread before requests wait. A single one must not hold up the connection. */
const LARGE_REPLIES_MAX = 16

/**
 * `ServerCall` is a gRPC call on an HTTP/2 stream. A message that lies within one frame reaches its method without a copy.
 *
 * The call is over once its status is decided. Its stream lives on until the outbox and the trailers are sent.
 */
export class ServerCall implements Call, StreamHandler, Timed {
  onCancel: (() => void) | undefined = undefined
  onDrain: (() => void) | undefined = undefined
  isOver = false
  isFull = false
  dueAt: number
  dueSlot = -1
  readonly #session: Session
  readonly #stream: Stream
  readonly #headers: HeaderList
  readonly #outbox = new Outbox()
  #inbox: Inbox | undefined = undefined
  #method: Method | undefined = undefined
  #receiver: Receiver | undefined = undefined
  #isBegun = false
  /** No further message is delivered: the method has its one request, or has seen the end, or the call is over. */
  #isInputDone = false
  #isPaused = false
  /** The method is running, so its `resume` must not deliver. */
  #isDelivering = false
  #hasSent = false
  /** The call waited for its client when `dropIfStalled` last ran, and no byte has moved since. */
  #isSuspect = false
  #owesCancel = false
  #invitedBytes = 0
  #replyBytes = 0

  constructor(session: Session, stream: Stream, headers: HeaderList, now: number) {
    this.#session = session
    this.#stream = stream
    this.#headers = headers
    this.dueAt = now // `start` adds the timeout.
    session.unbegunCalls++
  }

  get path(): string {
    return this.#headers.path
  }

  get peer(): Peer | undefined {
    return this.#session.peer
  }

  get unsentBytes(): number {
    return this.#outbox.length
  }

  /** The call streams in either direction, or has no method yet, so a server that stops cannot wait for it. */
  get isEndless(): boolean {
    return this.#hasSent || this.#method?.takes !== 'one'
  }

  metadata(name: string): string | undefined {
    return this.#headers.get(name)
  }

  send(bytes: Uint8Array, shared: Uint8Array = EMPTY): void {
    if (this.isOver) return
    const session = this.#session
    if (this.#queue(bytes, shared)) {
      if (this.#outbox.length > session.router.limits.callFullBytes || session.isCrowded) this.isFull = true
      return
    }
    // The service may be amid a loop over its calls, so it hears of the end later.
    this.#owesCancel = true
    session.notifySoon(this)
  }

  reply(bytes: Uint8Array): void {
    if (this.isOver || !this.#queue(bytes, EMPTY)) return
    const weightMax = Math.ceil(this.#session.router.limits.replyBytesMax / LARGE_REPLIES_MAX)
    this.#replyBytes = Math.min(this.#stream.weight + bytes.length, weightMax)
    this.#session.replyBytes += this.#replyBytes
    this.end()
  }

  end(status: Status = OK): void {
    if (this.isOver) return
    this.#conclude()
    this.#stream.finish(this.#hasSent ? trailersOf(status) : onlyTrailersOf(status))
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    if (!this.#isPaused) return
    this.#isPaused = false
    this.proceed()
  }

  /** `cancel` ends the call on the server's behalf, and tells the method. */
  cancel(status: Status): void {
    if (this.isOver) return
    this.end(status)
    this.#run(this.onCancel)
  }

  expire(): void {
    this.#abandon(this.#session.router.deadlineExceeded, ERROR.cancel)
    this.#run(this.onCancel)
  }

  /** `dropIfStalled` ends a call that holds memory for a client that has done nothing since the last time. */
  dropIfStalled(): boolean {
    const { receiveWindow, isRequestEnded } = this.#stream
    const awaitsInput =
      this.#inbox !== undefined && this.#takesInput() && receiveWindow > 0 && !isRequestEnded
    const wasSuspect = this.#isSuspect
    this.#isSuspect = awaitsInput || this.#outbox.length > 0
    if (!wasSuspect || !this.#isSuspect) return false
    const wasOver = this.isOver
    this.#abandon(STALLED, ERROR.enhanceYourCalm)
    if (!wasOver) this.#run(this.onCancel)
    return true
  }

  aborted(): void {
    this.#dropOutput()
    if (this.isOver) return
    this.#conclude()
    this.#run(this.onCancel)
  }

  start(): void {
    const { router } = this.#session
    const refusal = this.#checkHeaders() ?? this.#setDeadline()
    if (refusal !== undefined) this.end(refusal)
    else if (router.isStopped) this.end(router.stopped)
    else if (this.#session.unbegunCalls > router.limits.unbegunCallsMax) this.end(TOO_MANY_CALLS)
    else if (router.methods !== undefined) this.route()
    else if (router.waiting.size < router.limits.waitingCallsMax) router.waiting.add(this)
    else this.end(NOT_STARTED)
  }

  /** `route` finds the call's method, and opens it if it takes a stream. */
  route(): void {
    const { router } = this.#session
    const method = router.methods?.get(this.path)
    if (method === undefined) {
      this.end(router.unimplemented(this.path))
      return
    }
    this.#method = method
    if (method.takes === 'stream') {
      this.#begin()
      this.#isDelivering = true
      try {
        this.#receiver = method.open(this)
      } catch (error) {
        this.#fail(error)
      }
      this.#isDelivering = false
    }
    if (this.#inbox !== undefined || this.#stream.isRequestEnded) this.proceed()
  }

  data(bytes: Buffer, start: number, end: number): void {
    if (this.#isInputDone) return
    this.#isSuspect = false
    const rest = this.#inbox === undefined ? this.#deliver(bytes, start, end) : start
    if (rest < end && !this.#isInputDone) {
      this.#inbox ??= new Inbox()
      this.#countInput(this.#inbox.append(bytes, rest, end))
    }
    this.proceed()
  }

  /** `proceed` delivers the messages that wait, and then lets the client send more. */
  proceed(): void {
    const inbox = this.#inbox
    if (inbox !== undefined && this.#takesInput()) {
      const rest = this.#deliver(inbox.bytes, inbox.start, inbox.end)
      if (rest > inbox.start) this.#releaseInvited()
      inbox.start = rest
      if (inbox.length === 0 || this.#isInputDone) this.#dropInput()
    }
    if (this.#takesInput()) this.#awaitInput()
  }

  fill(target: Uint8Array, at: number, count: number): void {
    this.#isSuspect = false
    this.#outbox.moveTo(target, at, count, this.#session)
    this.#countSent(count)
    if (this.isFull && this.#hasDrained()) this.#session.notifySoon(this)
  }

  /** `notify` tells the method that a message was refused, or that it may send again. */
  notify(): void {
    if (this.#owesCancel) {
      this.#owesCancel = false
      this.#run(this.onCancel)
    } else if (this.isFull && !this.isOver && this.#hasDrained()) {
      this.isFull = false
      this.#run(this.onDrain)
    }
  }

  #hasDrained(): boolean {
    const { length } = this.#outbox
    const session = this.#session
    return length === 0 || (length <= session.router.limits.callFullBytes / 2 && !session.isCrowded)
  }

  #checkHeaders(): Status | undefined {
    const headers = this.#headers
    if (headers.isTooLarge) {
      const sizes = `${headers.size} vs. ${this.#session.router.limits.headerListBytesMax}`
      return new Status(CODE.resourceExhausted, `grpc: received metadata larger than max (${sizes})`)
    }
    if (!isGrpc(headers)) return NOT_GRPC
    const encoding = headers.get('grpc-encoding')
    if (!encoding || encoding === 'identity' || encoding === 'gzip') return undefined
    const name = JSON.stringify(encoding)
    return new Status(CODE.unimplemented, `grpc: Decompressor is not installed for grpc-encoding ${name}`)
  }

  #setDeadline(): Status | undefined {
    const { router } = this.#session
    const text = this.#headers.get('grpc-timeout')
    if (text === undefined) return undefined
    const timeoutMs = parseTimeout(text)
    if (timeoutMs === undefined)
      return new Status(CODE.internal, `malformed grpc-timeout: ${JSON.stringify(text)}`)
    if (timeoutMs === 0) return router.deadlineExceeded
    // The clock is rounded down, and the server must not give up before the client does.
    router.deadlines.set(this, this.dueAt + timeoutMs + 1)
    return undefined
  }

  #takesInput(): boolean {
    return !this.#isInputDone && !this.#isPaused && !this.#isDelivering && this.#method !== undefined
  }

  /** `#deliver` passes complete messages to the method, and returns the offset of the rest. */
  #deliver(bytes: Buffer, at: number, end: number): number {
    const { messageBytesMax } = this.#session.router.limits
    try {
      while (end - at >= PREFIX_BYTES && this.#takesInput()) {
        const next = at + checkPrefix(bytes, at, messageBytesMax)
        if (next > end || (!this.#isBegun && !this.#session.mayRun(this))) break
        const message = bytes.subarray(at + PREFIX_BYTES, next)
        this.#hand(bytes[at] === 0 ? message : this.#inflate(message, messageBytesMax))
        at = next
      }
    } catch (error) {
      this.#fail(error)
    }
    return at
  }

  #inflate(message: Buffer, bytesMax: number): Buffer {
    let inflatedBytes = bytesMax
    try {
      const inflated = inflate(message, this.metadata('grpc-encoding'), bytesMax)
      inflatedBytes = inflated.length
      return inflated
    } finally {
      this.#session.charge(Math.ceil(inflatedBytes / INFLATED_BYTES_A_CHORE))
    }
  }

  #hand(message: Buffer): void {
    const method = this.#method!
    if (method.takes === 'one') {
      this.#isInputDone = true
      this.#begin()
      method.run(message, this)
      return
    }
    this.#isDelivering = true
    this.#receiver!.message(message)
    this.#isDelivering = false
  }

  /** `#awaitInput` runs when all that can be delivered has been. It opens the window, or ends the input. */
  #awaitInput(): void {
    const inbox = this.#inbox
    const length = inbox?.length ?? 0
    const hasPrefix = inbox !== undefined && length >= PREFIX_BYTES
    const size = PREFIX_BYTES + (hasPrefix ? inbox.bytes.readUInt32BE(inbox.start + 1) : 0)
    if (length >= size) return // The session holds the request.
    if (this.#stream.isRequestEnded) {
      this.#endInput(length)
      return
    }
    if (size > INITIAL_WINDOW && this.#invitedBytes === 0) {
      if (!this.#session.mayInvite(this, size)) return
      this.#invitedBytes = size
      this.#countInput(inbox!.reserve(size))
    }
    if (!this.isOver) this.#stream.invite(size - length)
  }

  #endInput(leftBytes: number): void {
    this.#isInputDone = true
    try {
      if (leftBytes > 0 || this.#receiver === undefined) this.cancel(CUT_SHORT)
      else this.#receiver.ended()
    } catch (error) {
      this.#fail(error)
    }
  }

  #countInput(bytes: number): void {
    if (!this.#session.countArriving(bytes) && bytes > 0) this.cancel(TOO_MUCH_INPUT)
  }

  #releaseInvited(): void {
    if (this.#invitedBytes === 0) return
    this.#session.releaseInvited(this.#invitedBytes)
    this.#invitedBytes = 0
  }

  #dropInput(): void {
    if (this.#inbox === undefined) return
    this.#session.countArriving(-this.#inbox.bytes.length)
    this.#inbox = undefined
    this.#releaseInvited()
  }

  /** `#queue` adds a message to the outbox, or ends the call for lack of memory. */
  #queue(own: Uint8Array, shared: Uint8Array): boolean {
    if (!this.#session.admit(own, shared, this.#outbox.length)) {
      this.#abandon(TOO_MUCH_OUTPUT, ERROR.enhanceYourCalm)
      return false
    }
    this.#outbox.push(own, shared)
    if (this.#hasSent) this.#stream.offer()
    else this.#stream.respond(RESPONSE_HEAD)
    this.#hasSent = true
    return true
  }

  #countSent(bytes: number): void {
    const session = this.#session
    session.unsentBytes -= bytes
    if (this.#outbox.length > 0) return
    session.replyBytes -= this.#replyBytes
    this.#replyBytes = 0
  }

  #dropOutput(): void {
    const { length } = this.#outbox
    this.#outbox.clear(this.#session)
    this.#countSent(length)
  }

  /**
   * `#abandon` ends the call without waiting for the client to read. The stream is reset with `code` where no status can
   * follow: within a message, and when another status is decided.
   */
  #abandon(status: Status, code: number): void {
    const mustReset = this.isOver || this.#outbox.isWithinMessage
    this.#dropOutput()
    this.end(status)
    if (mustReset) this.#stream.reset(code)
  }

  #begin(): void {
    if (!this.#isBegun) this.#session.unbegunCalls--
    this.#isBegun = true
  }

  #conclude(): void {
    const { router } = this.#session
    this.isOver = this.#isInputDone = true
    this.#begin()
    this.#dropInput()
    this.#session.forget(this)
    router.deadlines.clear(this)
    if (this.#method === undefined) router.waiting.delete(this)
  }

  #run(listener: (() => void) | undefined): void {
    try {
      listener?.()
    } catch (error) {
      this.#fail(error)
    }
  }

  #fail(error: unknown): void {
    if (!(error instanceof Status)) this.#session.router.report(this.path, error)
    this.cancel(error instanceof Status ? error : INTERNAL)
  }
}
