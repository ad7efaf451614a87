import type { Bytes } from '../keys.ts'
import type { Session } from './lease.ts'
import { Place } from './queue.ts'

/** A `Mutex` is held by one session at a time, in the order of asking. It is lost when `session.ended` aborts. */
export class Mutex {
  readonly #place: Place

  constructor(session: Session, name: Bytes) {
    this.#place = new Place(session, name)
  }

  /** `key` exists while the session holds the lock or waits for it. */
  get key(): Uint8Array {
    return this.#place.key
  }

  /**
   * `lock` waits for the lock.
   *
   * @returns a revision that is higher for each later holder, and so can fence off earlier ones
   * @throws SessionExpiredError, CallError
   */
  lock(signal?: AbortSignal): Promise<bigint> {
    return this.#place.take(new Uint8Array(), signal)
  }

  /** `unlock` passes the lock on. @throws CallError */
  unlock(signal?: AbortSignal): Promise<void> {
    return this.#place.leave(signal)
  }
}
