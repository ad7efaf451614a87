import { isNoRoom } from './failure.ts'
import type { Folder } from './folder.ts'
import { call, type Task } from './lane.ts'

export const RESERVE_NAME = 'reserve'
/** The delay before the store looks for room again. */
export const ROOM_RETRY_MS = 2000
const ADVICE = 'delete keys and compact, or enlarge the disk'

/**
 * `Reserve` is a file of zeros that is removed when the disk is full. Segments can only go after a snapshot, and the
 * snapshot needs room for the store's tail and for its own file.
 */
export class Reserve {
  readonly #folder: Folder
  #isKept = false
  /** It is being made or removed, or waits for the next try. */
  #isBusy = false
  /** The reserve was given up or found no room, and is not back yet. */
  isSpent = false

  constructor(folder: Folder) {
    this.#folder = folder
  }

  /** `adopt` keeps the file of an earlier run if it is whole. */
  *adopt(): Task {
    const folder = this.#folder
    const file = yield* folder.open(RESERVE_NAME)
    this.#isKept = (yield* call<number>(done => file.size(done))) === folder.limits.reserveBytes
    yield* folder.closeFile(file)
    if (!this.#isKept) yield* folder.remove(RESERVE_NAME)
  }

  /** `keep` makes the file if it is missing. After a try that found no room it pauses, and then reports a change. */
  keep(): void {
    const folder = this.#folder
    if (this.#isKept || this.#isBusy || folder.isReadOnly || folder.limits.reserveBytes === 0) return
    this.#isBusy = true
    folder.lane.run(this.#make(), error => {
      const isSpent = error !== undefined
      if (isSpent && !isNoRoom(error)) {
        folder.events.failed(error)
        return
      }
      if (isSpent !== this.isSpent)
        folder.note(`${folder.path} ${isSpent ? `is full: ${ADVICE}` : 'has room again'}`)
      this.#isKept = !isSpent
      this.isSpent = isSpent
      if (isSpent) this.#pause()
      else this.#isBusy = false
    })
  }

  /** `spend` removes the file, and returns whether there was one. Later calls to the disk find its room. */
  spend(): boolean {
    const folder = this.#folder
    if (!this.#isKept || folder.isReadOnly) return false
    this.#isKept = false
    this.#isBusy = true
    this.isSpent = true
    folder.note(`${folder.path} is full, and uses its reserve: ${ADVICE}`)
    folder.lane.run(folder.remove(RESERVE_NAME), error => {
      if (error === undefined) this.#pause()
      else folder.events.failed(error)
    })
    return true
  }

  /**
   * The zeros are written, because a file that is only made longer takes no room. It takes twice the size at first, so
   * that it never takes back the very room that it gave up, before the snapshot has used it.
   */
  #make(): Task {
    const zeros = new Uint8Array(this.#folder.limits.reserveBytes)
    return this.#folder.createWhole(RESERVE_NAME, function* (file) {
      yield* call(done => file.write(0, [zeros, zeros], done))
      yield* call(done => file.truncate(zeros.length, done))
    })
  }

  #pause(): void {
    this.#folder.later(ROOM_RETRY_MS, () => {
      this.#isBusy = false
      this.#folder.events.changed()
    })
  }
}
