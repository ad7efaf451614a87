/** `Timed` is something with at most one deadline. Its two fields belong to `Deadlines`. */
export interface Timed {
  dueAt: number
  /** The position in the heap; -1 without a deadline. */
  dueSlot: number
  expire(): void
}

/**
 * `Deadlines` keeps many deadlines for one timer, in a binary heap. Unlike a wheel it is exact for a millisecond as for a
 * year, and a client chooses the deadline of its call. Setting and clearing allocate nothing.
 */
export class Deadlines {
  readonly #heap: Timed[] = []
  readonly #wakeAt: (at: number) => void
  #wakingAt = Number.POSITIVE_INFINITY

  /** @param wakeAt asks for a call of `advance` at that time, in place of the one asked for before */
  constructor(wakeAt: (at: number) => void) {
    this.#wakeAt = wakeAt
  }

  get size(): number {
    return this.#heap.length
  }

  /** `set` replaces the deadline of `item`. */
  set(item: Timed, at: number): void {
    item.dueAt = at
    this.#place(item, item.dueSlot < 0 ? this.#heap.push(item) - 1 : item.dueSlot)
    this.#wakeBy(at)
  }

  /** `clear` leaves the timer running, since one needless wake costs less than a change for each call. */
  clear(item: Timed): void {
    const slot = item.dueSlot
    if (slot < 0) return
    item.dueSlot = -1
    const last = this.#heap.pop()!
    if (last !== item) this.#place(last, slot)
  }

  /** `advance` expires all items that are due. */
  advance(now: number): void {
    for (let item = this.#heap[0]; item !== undefined && item.dueAt <= now; item = this.#heap[0]) {
      this.clear(item)
      item.expire()
    }
    this.#wakingAt = Number.POSITIVE_INFINITY
    if (this.#heap.length > 0) this.#wakeBy(this.#heap[0]!.dueAt)
  }

  #wakeBy(at: number): void {
    if (at >= this.#wakingAt) return
    this.#wakingAt = at
    this.#wakeAt(at)
  }

  /** `#place` puts `item` into the heap, moving it up or down from the vacant `slot`. */
  #place(item: Timed, slot: number): void {
    const heap = this.#heap
    while (slot > 0 && heap[(slot - 1) >> 1]!.dueAt > item.dueAt) slot = this.#move((slot - 1) >> 1, slot)
    for (let child = 2 * slot + 1; child < heap.length; child = 2 * slot + 1) {
      if (child + 1 < heap.length && heap[child + 1]!.dueAt < heap[child]!.dueAt) child++
      if (heap[child]!.dueAt >= item.dueAt) break
      slot = this.#move(child, slot)
    }
    heap[slot] = item
    item.dueSlot = slot
  }

  #move(from: number, to: number): number {
    const item = this.#heap[from]!
    this.#heap[to] = item
    item.dueSlot = to
    return from
  }
}
