import { ERRORS } from '#lib/etcd/v3/errors.ts'
import type { Status } from '#lib/grpc/status.ts'
import { NONE, type Segment, type Slot } from './files/segment.ts'
import type { Parts } from './parts.ts'
import { checkRevision } from './ranges.ts'
import type { Cursor } from './state.ts'
import type { StoreHash } from './view.ts'

/** Compactions run one by one, for the hash of each. Beyond this many, a later one takes the place of the last. */
const TARGETS_MAX = 16
/** A sweep reads no values, so its slices have so many times more records. */
const SWEEP_FACTOR = 8

interface Sweep {
  /** The revision of the last record that was visited. */
  reached: number
  cursor: Cursor
  segments: readonly Segment[]
}

/**
 * `Compactor` frees the records that applied compactions have made unreachable. It sweeps the records since the last
 * compaction and frees their predecessors, so its cost follows the number of changes, not the number of keys.
 */
export class Compactor {
  readonly #parts: Parts
  #targets: number[] = []
  #sweep: Sweep | undefined
  /** Each belongs to a request in progress. */
  #waiting: { revision: number; done: () => void }[] = []

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** The revision of the compaction that is next or under way. */
  get target(): number | undefined {
    return this.#targets[0]
  }

  get isSweeping(): boolean {
    return this.#sweep !== undefined
  }

  /** `follow` queues the state's compaction if it is new. */
  follow(): void {
    const { compactRevision, sweptRevision } = this.#parts.state
    if (compactRevision === (this.#targets.at(-1) ?? sweptRevision)) return
    if (this.#targets.length === TARGETS_MAX) this.#targets.pop()
    this.#targets.push(compactRevision)
  }

  /** `restart` goes on with the unfinished compaction of a new state. */
  restart(): void {
    this.#targets = []
    this.#sweep = undefined
    this.follow()
  }

  /** `whenDone` calls back between two sweeps, when the compactions applied so far are over. */
  whenDone(done: () => void): void {
    if (this.#targets.length === 0) done()
    else this.#waiting.push({ revision: this.#parts.state.compactRevision, done })
  }

  /** A hash must not depend on how far a member's sweep has come, so it waits for the sweep's end. */
  hash(asked: number, done: (result: StoreHash | Status) => void): void {
    const refusal = checkRevision(this.#parts.state, asked)
    if (refusal !== undefined) {
      done(refusal)
      return
    }
    const revision = asked > 0 ? asked : this.#parts.state.revision
    this.whenDone(() => {
      const { sweptRevision } = this.#parts.state
      if (revision >= sweptRevision) done(this.#hashAt(revision))
      else done(asked > 0 ? ERRORS.compacted : this.#hashAt(this.#parts.state.revision))
    })
  }

  /** `turn` sweeps one slice, and returns the hash of a compaction that has ended. */
  turn(): StoreHash | undefined {
    const target = this.#targets[0]
    if (target !== undefined && !this.#slice(target)) return undefined
    let hash: StoreHash | undefined
    if (target !== undefined) {
      this.#parts.state.sweptRevision = target
      this.#targets.shift()
      this.#sweep = undefined
      hash = this.#hashAt(target)
    }
    if (this.#waiting.length > 0) this.#answer()
    return hash
  }

  #answer(): void {
    const { sweptRevision } = this.#parts.state
    const due = this.#waiting.filter(({ revision }) => revision <= sweptRevision)
    this.#waiting = this.#waiting.slice(due.length)
    for (const { done } of due) done()
  }

  #hashAt(revision: number): StoreHash {
    const { state } = this.#parts
    return { hash: state.hashUpTo(revision), revision, compactRevision: state.sweptRevision }
  }

  /** `#slice` returns whether the sweep is over. Visiting a record twice does no harm. */
  #slice(target: number): boolean {
    const { state, folder } = this.#parts
    if (this.#sweep?.segments !== state.segments) {
      const reached = this.#sweep?.reached ?? state.sweptRevision
      this.#sweep = { reached, cursor: state.since(reached), segments: state.segments }
    }
    const sweep = this.#sweep
    for (let left = SWEEP_FACTOR * folder.limits.sliceRecords; left > 0; left--) {
      const slot = sweep.cursor()
      if (slot === NONE || state.records.mod(slot) > target) return true
      sweep.reached = state.records.mod(slot)
      this.#visit(slot, target)
    }
    return false
  }

  #visit(slot: Slot, target: number): void {
    const { records } = this.#parts.state
    while (records.previous(slot) !== NONE) this.#free(records.previous(slot))
    // A delete at the compaction's own revision stays, because a watch may begin there.
    if (!records.isPut(slot) && records.mod(slot) < target) this.#free(slot)
  }

  #free(slot: Slot): void {
    const { state, statistics } = this.#parts
    if (state.records.next(slot) === NONE) state.index.remove(state.records.key(slot))
    state.records.remove(slot)
    statistics.compactedKeysTotal += 1
  }
}
