import { Budget } from '../http2/budget.ts'
import type { Surroundings } from '../http2/connection.ts'
import type { Timed } from '../http2/deadlines.ts'
import type { GrpcLimits } from './limits.ts'

/** Shared bytes below this size are counted for each call, which is cheaper than looking them up. */
const SHARED_BYTES_MIN = 1024

/** `Clock` is the time and the timer of a server. */
export type Clock = Pick<Surroundings, 'deadlines' | 'now'>

/** A `Tenant` is a connection, as `Memory` sees it. */
export interface Tenant {
  /** `wake` says that it is this connection's turn to receive a large message. */
  wake(): void
}

/** `Memory` counts the messages of all connections, and gives the connections their turns for large ones. */
export class Memory implements Timed {
  dueAt = 0
  dueSlot = -1
  readonly arriving: Budget
  readonly unsent: Budget
  readonly #limits: GrpcLimits
  readonly #clock: Clock
  readonly #onShort: () => void
  /** The number of unsent messages that end with each large shared part. */
  readonly #sharers = new Map<Uint8Array, number>()
  /** The connections that wait for their turn to receive a large message. */
  readonly #line = new Set<Tenant>()
  #invitedBytes = 0

  /** @param onShort runs every `stallMs` while memory is short */
  constructor(limits: GrpcLimits, clock: Clock, onShort: () => void) {
    this.arriving = new Budget(limits.arrivingBytesMax)
    this.unsent = new Budget(limits.unsentBytesMax)
    this.#limits = limits
    this.#clock = clock
    this.#onShort = onShort
  }

  /** `countArriving` records a change of an inbox's memory. */
  countArriving(bytes: number): void {
    this.arriving.usedBytes += bytes
    this.#watch()
  }

  /** `costOf` returns the memory that one more unsent message would take. */
  costOf(own: Uint8Array, shared: Uint8Array): number {
    const isHeld = shared.length >= SHARED_BYTES_MIN && this.#sharers.has(shared)
    return own.length + (isHeld ? 0 : shared.length)
  }

  /** `hold` counts a message until `release`. */
  hold(own: Uint8Array, shared: Uint8Array): void {
    this.unsent.usedBytes += this.costOf(own, shared)
    if (shared.length >= SHARED_BYTES_MIN) this.#sharers.set(shared, (this.#sharers.get(shared) ?? 0) + 1)
    this.#watch()
  }

  release(own: Uint8Array, shared: Uint8Array): void {
    if (shared.length >= SHARED_BYTES_MIN) {
      const others = this.#sharers.get(shared)! - 1
      if (others > 0) this.#sharers.set(shared, others)
      else this.#sharers.delete(shared)
    }
    this.unsent.usedBytes -= this.costOf(own, shared)
  }

  /** `lend` makes room for one large message at a time, until `repay`. Without it, an answer could be too large for ever. */
  lend(bytes: number): boolean {
    if (this.#isLending()) return false
    this.unsent.bytesMax += bytes
    return true
  }

  repay(): void {
    this.unsent.bytesMax = this.#limits.unsentBytesMax
  }

  /** `askTurn` says whether a connection may invite a large message now. If not, it joins the line. */
  askTurn(tenant: Tenant): boolean {
    if (this.#hasRoom() && (this.#first() ?? tenant) === tenant) return true
    this.#line.add(tenant)
    return false
  }

  /** `countInvited` records a change of the large messages that are under way. */
  countInvited(bytes: number): void {
    this.#invitedBytes += bytes
    if (bytes < 0) this.#wakeFirst()
  }

  leaveLine(tenant: Tenant): void {
    if (this.#line.delete(tenant)) this.#wakeFirst()
  }

  expire(): void {
    if (!this.#isShort()) return
    this.#onShort()
    this.#watch()
  }

  #isLending(): boolean {
    return this.unsent.bytesMax > this.#limits.unsentBytesMax
  }

  #isShort(): boolean {
    return this.arriving.isTight || this.unsent.isTight || this.#isLending()
  }

  #watch(): void {
    if (this.dueSlot < 0 && this.#isShort())
      this.#clock.deadlines.set(this, this.#clock.now() + this.#limits.stallMs)
  }

  /** The other half is for the bytes that clients send without being invited. */
  #hasRoom(): boolean {
    return 2 * this.#invitedBytes <= this.arriving.bytesMax
  }

  #first(): Tenant | undefined {
    return this.#line.values().next().value
  }

  #wakeFirst(): void {
    if (this.#hasRoom()) this.#first()?.wake()
  }
}
