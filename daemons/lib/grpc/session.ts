import type { Peer } from '../http/request.ts'
import type { Application, Http2Connection } from '../http2/connection.ts'
import type { HeaderList } from '../http2/fields.ts'
import type { Stream, StreamHandler } from '../http2/stream.ts'
import type { Memory, Tenant } from './memory.ts'
import { PREFIX_BYTES, type Tally } from './messages.ts'
import type { Router } from './router.ts'
import { ServerCall } from './server-call.ts'

/** A message below this size is refused only behind `callFullBytes` of its call. It may be the answer to a write that has happened. */
const SMALL_MESSAGE_BYTES = 4096

/** A `Session` serves the calls of one connection, and shares the connection's memory among them. */
export class Session implements Application, Tally, Tenant {
  readonly router: Router
  readonly peer: Peer | undefined
  unbegunCalls = 0
  /** The sums over the calls' outboxes, and over the weights of the unsent unary answers. */
  unsentBytes = 0
  replyBytes = 0
  /** The unshared parts of the unsent messages. */
  ownBytes = 0
  readonly #memory: Memory
  /** The message for which this connection has the loan of `Memory`. */
  #lent: { own: Uint8Array; shared: Uint8Array } | undefined = undefined
  #arrivingBytes = 0
  #invitedBytes = 0
  /** The calls whose request waits until the client has read earlier answers. */
  #held: Set<ServerCall> | undefined = undefined
  /** The calls whose large message waits for its turn to be sent. */
  #uninvited: Set<ServerCall> | undefined = undefined
  /** The calls that have news for their method. */
  #toNotify: ServerCall[] = []
  #connection: Http2Connection | undefined = undefined

  constructor(router: Router, peer: Peer | undefined) {
    this.router = router
    this.peer = peer
    this.#memory = router.memory
    router.sessions.add(this)
  }

  accept(stream: Stream, headers: HeaderList, connection: Http2Connection): StreamHandler {
    this.#connection = connection
    return new ServerCall(this, stream, headers, connection.heardAt)
  }

  flushed(): void {
    do {
      this.#notify()
      if (this.#held !== undefined) this.#releaseHeld(this.#held)
      if (this.#uninvited !== undefined) this.#inviteNext(this.#uninvited)
    } while (this.#toNotify.length > 0)
  }

  /** `closing` ends the calls that would never end by themselves. */
  closing(): void {
    for (const call of this.#calls()) if (call.isEndless) call.cancel(this.router.stopped)
  }

  closed(): void {
    this.#notify()
    this.router.sessions.delete(this)
    this.#memory.leaveLine(this)
  }

  wake(): void {
    this.#connection?.flushSoon()
  }

  /** `dropStalled` ends the calls that have waited for their client since it last ran, and returns their number. */
  dropStalled(): number {
    return this.#calls().filter(call => call.dropIfStalled()).length
  }

  /** `stop` ends all calls. */
  stop(): void {
    for (const call of this.#calls()) call.cancel(this.router.stopped)
  }

  /** `charge` counts work that the client causes with few bytes. */
  charge(chores: number): void {
    this.#connection?.charge(chores)
  }

  /** `mayRun` says whether a unary request may run now. If not, the call's `proceed` runs later. */
  mayRun(call: ServerCall): boolean {
    if (this.#takesRequests()) return true
    this.#held ??= new Set()
    this.#held.add(call)
    return false
  }

  /** `mayInvite` reserves room for a large message. Without room, the call's `proceed` runs later. */
  mayInvite(call: ServerCall, bytes: number): boolean {
    const isNext = this.#uninvited === undefined || this.#uninvited.has(call)
    if (isNext && this.#hasRoom()) {
      this.#uninvited?.delete(call)
      this.#invitedBytes += bytes
      this.#memory.countInvited(bytes)
      this.#memory.leaveLine(this)
      return true
    }
    this.#uninvited ??= new Set()
    this.#uninvited.add(call)
    return false
  }

  /** `releaseInvited` gives back what `mayInvite` has reserved. */
  releaseInvited(bytes: number): void {
    this.#invitedBytes -= bytes
    this.#memory.countInvited(-bytes)
    if (this.#uninvited !== undefined) this.wake()
  }

  /** `countArriving` records a change of an inbox's memory, and returns whether the connection is within its share. */
  countArriving(bytes: number): boolean {
    this.#arrivingBytes += bytes
    this.#memory.countArriving(bytes)
    return this.#memory.arriving.allows(this.#arrivingBytes)
  }

  /** `admit` decides whether a message may wait for the client, and if so counts it until `release`. */
  admit(own: Uint8Array, shared: Uint8Array, callBytes: number): boolean {
    const memory = this.#memory
    const bytes = memory.costOf(own, shared)
    const isSmall = bytes < SMALL_MESSAGE_BYTES
    const heldBytes = this.ownBytes - (this.#lent?.own.length ?? 0)
    const isSpared = isSmall && callBytes <= this.router.limits.callFullBytes
    if (!isSpared && !memory.unsent.allows(heldBytes, bytes)) {
      if (isSmall || !memory.lend(bytes)) return false
      this.#lent = { own, shared }
    }
    this.unsentBytes += PREFIX_BYTES + own.length + shared.length
    this.ownBytes += own.length
    memory.hold(own, shared)
    return true
  }

  release(own: Uint8Array, shared: Uint8Array): void {
    this.ownBytes -= own.length
    this.#memory.release(own, shared)
    if (this.#lent?.own !== own || this.#lent.shared !== shared) return
    this.#lent = undefined
    this.#memory.repay()
  }

  /** Every call with unsent bytes is full. */
  get isCrowded(): boolean {
    return this.unsentBytes > this.router.limits.connectionFullBytes || this.#memory.unsent.isTight
  }

  /** `notifySoon` runs the call's `notify` from the next flush, when no method is running and no frame is being built. */
  notifySoon(call: ServerCall): void {
    this.#toNotify.push(call)
    this.wake()
  }

  /** `forget` removes a call that is over from the queues. */
  forget(call: ServerCall): void {
    this.#held?.delete(call)
    this.#uninvited?.delete(call)
  }

  #calls(): ServerCall[] {
    return (this.#connection?.handlers() ?? []).filter(handler => handler instanceof ServerCall)
  }

  #notify(): void {
    while (this.#toNotify.length > 0) for (const call of this.#toNotify.splice(0)) call.notify()
  }

  #takesRequests(): boolean {
    const bytes = this.replyBytes
    return bytes === 0 || (bytes <= this.router.limits.replyBytesMax && this.#memory.unsent.allows(bytes))
  }

  #hasRoom(): boolean {
    return this.#invitedBytes < this.router.limits.invitedBytesMax && this.#memory.askTurn(this)
  }

  #releaseHeld(held: Set<ServerCall>): void {
    for (const call of held) {
      if (!this.#takesRequests() || this.#connection?.isThrottled) return
      held.delete(call)
      call.proceed()
    }
    this.#held = undefined
  }

  #inviteNext(uninvited: Set<ServerCall>): void {
    for (const call of uninvited) {
      if (!this.#hasRoom()) return
      call.proceed()
      // A paused call does not take its turn. It asks again when it is resumed.
      uninvited.delete(call)
    }
    this.#uninvited = undefined
    this.#memory.leaveLine(this)
  }
}
