/** `Guest` is a connected client. */
export interface Guest {
  /** `isIdle` says whether no request is in progress. */
  readonly isIdle: boolean
  /** `wasUsed` says whether the client has sent a request since the room last checked. */
  wasUsed: boolean
  /** Ends the connection, now. */
  dismiss(): void
}

/** The most guests examined to make room for one more. */
const EXAMINED_MAX = 256

/**
 * `Room` limits the connections of the servers that share it. When it is full, a new client displaces an idle one, or
 * unused connections would shut everybody else out. A client that has sent a request since the last check is spared for
 * now.
 */
export class Room {
  readonly guestsMax: number
  readonly #guests = new Set<Guest>()
  #isTold = false

  constructor(guestsMax: number) {
    this.guestsMax = guestsMax
  }

  get count(): number {
    return this.#guests.size
  }

  /** Returns whether to report that the room is full: once, and not again until half of it has been free. */
  shouldReportFull(): boolean {
    if (this.#isTold) return false
    this.#isTold = true
    return true
  }

  /** Admits a guest. Returns false if all others are using their connections. */
  enter(guest: Guest): boolean {
    if (this.#guests.size >= this.guestsMax && !this.#makeRoom()) return false
    this.#guests.add(guest)
    return true
  }

  leave(guest: Guest): void {
    this.#guests.delete(guest)
    if (this.#guests.size <= this.guestsMax / 2) this.#isTold = false
  }

  #makeRoom(): boolean {
    let left = Math.min(EXAMINED_MAX, this.#guests.size)
    for (const guest of this.#guests) {
      if (left-- === 0) break
      this.#guests.delete(guest)
      if (guest.isIdle && !guest.wasUsed) {
        guest.dismiss()
        return true
      }
      guest.wasUsed = false
      // Move the guest to the back, so that the others are examined first next time.
      this.#guests.add(guest)
    }
    return false
  }
}
