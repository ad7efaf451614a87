import type { Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import { headerLine } from '../header.ts'
import type { Limits } from '../limits.ts'
import { Outbox } from '../outbox.ts'
import { RequestParser, Step } from '../parser.ts'
import { protocolOf } from '../preface.ts'
import { Refusal } from '../refusal.ts'
import type { ClientCertificate, Peer, Request } from '../request.ts'
import { Response, type ResponseOwner, type Upgraded } from '../response.ts'
import { reasonOf } from '../status.ts'
import { certificateOf } from './peer.ts'

const TEXT = headerLine('Content-Type', 'text/plain; charset=utf-8')
/** A body up to this size arrives with its head, or nearly so. */
const SMALL_BODY_BYTES = 64 * 1024
const CONTINUE = 'HTTP/1.1 100 Continue\r\n\r\n'

/** `ConnectionOwner` is the server's interface to a connection. */
export interface ConnectionOwner {
  readonly limits: Limits
  readonly isClosing: boolean
  onRequest(request: Request, response: Response): void
  bodyBytesMax(request: Request): number
  dateLine(): string
  /** Reserves memory for an incoming body, or returns false if too much is reserved. A negative count releases it. */
  takeBodyBytes(bytes: number): boolean
  /** Asks for `flush` before anything else happens. */
  flushSoon(connection: Connection): void
  /** Schedules `expire` after `delayMs`; 0 cancels it. */
  setDeadline(connection: Connection, delayMs: number): void
  closed(connection: Connection): void
  /** Logs the exception of a handler. */
  report?(error: unknown): void
}

/** A closure would keep a connection alive after it has handed its socket over. */
function ignore(): void {}

type Waiting = 'nothing' | 'head' | 'body' | 'request' | 'linger'

/**
 * One client. Reads requests as long as there is room for their answers, and writes answers in the order of requests.
 *
 * 1. Only the first response of the queue writes to the outbox of the connection; the others gather in their own.
 * 2. `#isStalled` means: the parser holds unread requests and the socket is paused. It ends in `#goOn` only.
 * 3. After `#isLast` no request is read. When the queue is empty then, our side ends, and what still comes is thrown
 *    away for a while: closing at once would make the client lose the answer (RFC 9112 §9.6).
 */
export class Connection implements ResponseOwner, Peer {
  readonly #socket: Socket
  readonly #server: ConnectionOwner
  readonly #parser: RequestParser
  readonly #outbox = new Outbox()
  #first: Response | undefined = undefined
  #newest: Response | undefined = undefined
  #count = 0
  #isRunning = false
  #isStalled = false
  #isFull = false
  #isLast = false
  #isOver = false
  #isScheduled = false
  #waiting: Waiting = 'nothing'
  /** The memory reserved for the incoming body. */
  #bodyBytes = 0
  /** A request has come since somebody set this to false. */
  wasUsed = false
  #certificate: ClientCertificate | undefined = undefined
  /** Set until the first bytes have shown the protocol. */
  #onHttp2: (() => void) | undefined
  /** Those bytes, while they are too few. */
  #opening: Buffer | undefined = undefined
  readonly #onData = (bytes: Buffer) => this.receive(bytes)
  readonly #onDrain = () => this.#drained()
  readonly #onEnd = () => this.#ended()
  readonly #onClose = () => this.#closed()

  /** @param onHttp2 takes over the socket, paused and with its bytes unread, if the client begins with HTTP/2's preface */
  constructor(socket: Socket, server: ConnectionOwner, onHttp2?: () => void) {
    this.#onHttp2 = onHttp2
    this.#socket = socket
    this.#server = server
    this.#parser = new RequestParser(server.limits)
    socket.on('data', this.#onData)
    socket.on('drain', this.#onDrain)
    socket.on('end', this.#onEnd)
    socket.on('error', ignore) // 'close' follows.
    socket.on('close', this.#onClose)
    this.#watchInput()
  }

  get address(): string {
    return this.#socket.remoteAddress ?? ''
  }

  get isEncrypted(): boolean {
    return this.#socket instanceof TLSSocket
  }

  /** Read from the handshake when first asked for. */
  get clientCertificate(): ClientCertificate | undefined {
    this.#certificate ??= certificateOf(this.#socket)
    return this.#certificate
  }

  /** `isIdle` says whether no request or response is in progress. */
  get isIdle(): boolean {
    return this.#count === 0 && !this.#isOver && !this.#parser.isWithin
  }

  /** Takes bytes of the client. */
  receive(bytes: Buffer): void {
    if (this.#isLast || this.#server.isClosing) return
    if (this.#onHttp2 !== undefined) {
      this.#sniff(bytes, this.#onHttp2)
      return
    }
    this.#parser.push(bytes)
    this.#run()
  }

  /** Closes the connection gracefully: at once if it is idle, else after the pending responses. */
  endSoon(): void {
    if (this.#count === 0) this.#endOutput()
  }

  destroy(): void {
    this.#socket.destroy()
  }

  /** Hands the socket over. Works only within `#run`, while the parser still has the unparsed bytes. */
  detach(response: Response): Upgraded | undefined {
    const socket = this.#socket
    if (!this.#isRunning || this.#first !== response || this.#newest !== response || socket.destroyed) {
      socket.destroy()
      return undefined
    }
    this.flush()
    const rest = this.#parser.takeRest()
    this.#letGo()
    return { socket, rest }
  }

  /** Writes the buffered output. */
  flush(): void {
    this.#isScheduled = false
    if (this.#socket.destroyed || this.#outbox.isEmpty) return
    if (!this.#outbox.flush(this.#socket)) this.#isFull = true
    // All was written at once, so Node emits no drain. Use a new turn, so that other clients are served too.
    else if (this.#first?.needsDrain) setImmediate(() => this.#drained())
  }

  /** A deadline has passed. */
  expire(): void {
    const waited = this.#waiting
    this.#waiting = 'nothing'
    // A client that sends too slowly may still read its pending responses, but no further request is read.
    if ((waited === 'head' || waited === 'body') && this.#count > 0) {
      this.#isLast = true
      return
    }
    this.#socket.destroy()
  }

  dateLine(): string {
    return this.#server.dateLine()
  }

  report(error: unknown): void {
    this.#server.report?.(error)
  }

  isLast(response: Response): boolean {
    return response.next === undefined && (this.#isLast || this.#server.isClosing)
  }

  unsentBytes(): number {
    return this.#socket.writableLength + this.#outbox.bytes
  }

  touched(response: Response): void {
    if (response !== this.#first) {
      response.needsDrain = true
      return
    }
    if (response.isEnded) this.#advance()
    else if (this.#isFull || this.unsentBytes() > this.#server.limits.unsentBytesMax)
      response.needsDrain = true
    this.#flushSoon()
  }

  #sniff(bytes: Buffer, onHttp2: () => void): void {
    const first = this.#opening === undefined ? bytes : Buffer.concat([this.#opening, bytes])
    const protocol = protocolOf(first)
    if (protocol === undefined) {
      this.#opening = first
      if (this.#waiting !== 'head') this.#await('head', this.#server.limits.headTimeoutMs)
      return
    }
    this.#onHttp2 = this.#opening = undefined
    if (protocol === 'http/1.1') {
      this.receive(first)
      return
    }
    this.#letGo()
    this.#socket.pause().unshift(first)
    onHttp2()
  }

  #letGo(): void {
    this.#socket.off('data', this.#onData).off('drain', this.#onDrain)
    this.#socket.off('end', this.#onEnd).off('close', this.#onClose)
    this.#closed()
  }

  #flushSoon(): void {
    if (this.#isRunning || this.#isScheduled) return
    this.#isScheduled = true
    this.#server.flushSoon(this)
  }

  /** Removes the ended responses from the front of the queue. */
  #advance(): void {
    let response = this.#first
    while (response?.isEnded) {
      this.#count--
      if (response.closes) this.#dropAfter(response)
      const next: Response | undefined = response.next
      if (next !== undefined) this.#promote(next)
      response = next
    }
    this.#first = response
    if (response === undefined) this.#newest = undefined
    if (this.#isRunning) return
    const isLast = this.#isLast || this.#server.isClosing
    if (isLast) {
      if (response === undefined) this.#endOutput()
    } else if (this.#isStalled) this.#goOn()
    else if (this.#server.limits.idleTimeoutMs > 0) this.#watchInput()
  }

  /** Drops the requests behind a response that closes the connection: an HTTP/1.0 body of unknown length. */
  #dropAfter(response: Response): void {
    this.#isLast = true
    let dropped = response.next
    response.next = undefined
    for (; dropped !== undefined; dropped = dropped.next) {
      this.#count--
      dropped.leave()
    }
  }

  /** Lets a response write to the connection. The next `flush` checks whether it waits for a drain. */
  #promote(response: Response): void {
    this.#outbox.take(response.outbox)
    response.outbox = this.#outbox
  }

  /** Reads requests until there are no more, or no room for them. */
  #run(): void {
    this.#isRunning = true
    this.#isStalled = false
    while (!this.#isLast && !this.#server.isClosing) {
      if (this.#hasEnough()) {
        this.#isStalled = true
        break
      }
      const step = this.#parser.next()
      if (step === Step.MORE) break
      if (step === Step.REQUEST) this.#accept(this.#parser.request!)
      else if (step === Step.HEAD) this.#allowBody(this.#parser.request!)
      else this.#refuse(this.#parser.refusal!)
    }
    this.#isRunning = false
    if (this.#isOver) return
    this.flush()
    if (this.#count === 0 && (this.#isLast || this.#server.isClosing)) this.#endOutput()
    else {
      if (this.#isStalled) this.#socket.pause()
      this.#watchInput()
    }
  }

  #hasEnough(): boolean {
    const { pipelineMax, unsentBytesMax } = this.#server.limits
    if (this.#outbox.bytes > unsentBytesMax) this.flush()
    return this.#isFull || this.#count >= pipelineMax
  }

  #goOn(): void {
    if (this.#isOver || this.#hasEnough()) return
    this.#run()
    if (!this.#isStalled && !this.#isOver) this.#socket.resume()
  }

  #accept(request: Request): void {
    if (this.#bodyBytes > 0) this.#giveBackBody()
    request.peer = this
    this.wasUsed = true
    this.#await('nothing', 0)
    const response = this.#enqueue(request.method === 'HEAD', request.minor, request.keepAlive)
    if (!request.keepAlive) this.#isLast = true
    this.#server.onRequest(request, response)
  }

  #enqueue(isHead: boolean, minor: number, keepAlive: boolean): Response {
    const outbox = this.#first === undefined ? this.#outbox : new Outbox()
    const response = new Response(this, outbox, isHead, minor, keepAlive)
    if (this.#newest === undefined) this.#first = response
    else this.#newest.next = response
    this.#newest = response
    this.#count++
    return response
  }

  #allowBody(request: Request): void {
    const bytesMax = this.#server.bodyBytesMax(request)
    this.#parser.bodyBytesMax = bytesMax
    const bytes = request.bodyLength < 0 ? bytesMax : request.bodyLength
    if (bytes > SMALL_BODY_BYTES && bytes <= bytesMax) {
      if (!this.#server.takeBodyBytes(bytes)) {
        this.#refuse(new Refusal(503, 'too much is being sent; try again'))
        return
      }
      this.#bodyBytes = bytes
    }
    // 100 Continue cannot be sent while a response is pending. The client then sends the body after a while anyway.
    if (request.expectsContinue && request.bodyLength <= bytesMax && this.#first === undefined)
      this.#outbox.text(CONTINUE, true)
  }

  #giveBackBody(): void {
    this.#server.takeBodyBytes(-this.#bodyBytes)
    this.#bodyBytes = 0
  }

  #refuse(refusal: Refusal): void {
    this.#isLast = true
    // The responses 417 and 501 match those of the original's HTTP server.
    const body =
      refusal.status === 501
        ? 'Unsupported transfer encoding'
        : `${refusal.status} ${reasonOf(refusal.status)}: ${refusal.reason}`
    if (refusal.status === 417) this.#enqueue(false, 1, false).end(417, '', '')
    else this.#enqueue(false, 1, false).end(refusal.status, TEXT, body)
  }

  #drained(): void {
    this.#isFull = this.#socket.writableNeedDrain
    if (this.#isFull) return
    const response = this.#first
    if (response?.needsDrain) {
      response.needsDrain = false
      if (response.onDrain !== undefined) response.guard(response.onDrain)(undefined)
    }
    if (this.#isStalled) this.#goOn()
  }

  /** Sets the deadline that fits what the client has to do next. */
  #watchInput(): void {
    const { headTimeoutMs, bodyTimeoutMs, idleTimeoutMs } = this.#server.limits
    const { isWithin, isWithinBody } = this.#parser
    if (this.#isStalled || this.#isOver || this.#isLast) this.#await('nothing', 0)
    else if (isWithinBody) this.#await('body', bodyTimeoutMs)
    // New bytes do not extend the deadline of a head, so that a trickle cannot hold a connection open.
    else if (isWithin && this.#waiting !== 'head') this.#await('head', headTimeoutMs)
    else if (!isWithin && this.#count === 0 && idleTimeoutMs > 0) this.#await('request', idleTimeoutMs)
    else if (!isWithin) this.#await('nothing', 0)
  }

  #await(what: Waiting, delayMs: number): void {
    if (what === 'nothing' && this.#waiting === 'nothing') return
    this.#waiting = what
    this.#server.setDeadline(this, delayMs)
  }

  #endOutput(): void {
    if (this.#isOver) return
    this.flush()
    this.#isOver = true
    this.#isLast = true
    this.#isStalled = false
    this.#socket.end()
    this.#socket.resume()
    this.#await('linger', this.#server.limits.lingerMs)
  }

  /** The client will send no more. */
  #ended(): void {
    this.#isLast = true
    let watched = false
    for (let response = this.#first; response !== undefined; response = response.next) {
      if (response.isEnded || response.onClose === undefined) continue
      watched = true
      response.leave()
    }
    if (watched) this.#socket.destroy()
    else if (this.#count === 0) this.#endOutput()
    else this.#await('nothing', 0)
  }

  #closed(): void {
    this.#isLast = true
    this.#isOver = true
    if (this.#bodyBytes > 0) this.#giveBackBody()
    this.#await('nothing', 0)
    this.#server.closed(this)
    let response = this.#first
    this.#first = undefined
    this.#newest = undefined
    this.#count = 0
    for (; response !== undefined; response = response.next) response.leave()
  }
}
