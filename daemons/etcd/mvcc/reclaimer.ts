import { CODE, Status } from '#lib/grpc/status.ts'
import type { DiskError } from '../env.ts'
import { isNoRoom } from './files/failure.ts'
import { deservesHint, writeHint } from './files/hint.ts'
import type { Task } from './files/lane.ts'
import { SEGMENT_RECORDS_MAX, type Segment } from './files/segment.ts'
import type { Parts } from './parts.ts'
import { Rewrite } from './rewrite.ts'

/** A segment below this part of the full size is small. */
const SMALL_PART = 1 / 8
/** Each restart begins a segment and each segment is an open file, so this many small neighbours are joined. */
const SMALL_RUN_MIN = 8
/** A rewrite that fails for lack of room fills the disk for a moment, so it is not tried often. */
const RETRY_MS = 30_000

const NO_ROOM = new Status(
  CODE.resourceExhausted,
  'etcdserver: no room on the disk to defragment: delete keys and compact, or enlarge the disk, and try again',
)
const READ_ONLY = new Status(CODE.failedPrecondition, 'etcdserver: the store is open for reading only')

type Done = (failure: Status | undefined) => void

/** `Reclaimer` keeps the sealed segments in shape, one task at a time: it drops, rewrites and joins them, and writes hints. */
export class Reclaimer {
  /** Something has happened that may give work. */
  isDue = false
  readonly #parts: Parts
  #isBusy = false
  #isPaused = false
  /** The defragmentations that wait for the next round, and those of this round, with the segments that they await. */
  #asked: Done[] = []
  #served: Done[] = []
  #doomed = new Set<Segment>()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  get isBusy(): boolean {
    return this.#isBusy
  }

  defragment(done: Done): void {
    if (this.#parts.folder.isReadOnly) {
      done(READ_ONLY)
      return
    }
    this.#asked.push(done)
    this.#again()
  }

  /** @param awaitsRoom retired segments are about to leave the disk */
  turn(awaitsRoom: boolean): void {
    const { state, folder, tail } = this.#parts
    if (this.#isBusy || folder.isReadOnly) return
    this.isDue = false
    const dead = state.segments.filter(({ liveCount }) => liveCount === 0)
    for (const segment of dead) state.replace([segment], [])
    folder.drop(dead)
    this.#followDefragmentations()
    const last = state.segments.at(-1)
    if (last !== undefined && isSparse(last) && (tail.isFull || !this.#isSmall(last))) last.isSealed = true
    // On a full disk, the little room that there is belongs to the snapshot, which frees more.
    const mustWait = this.#isPaused || (tail.isFull && (awaitsRoom || dead.length > 0))
    if (mustWait && this.#served.length === 0) return
    const run = this.#nextRun()
    if (run !== undefined) this.#rewrite(run)
    else if (!tail.isFull) this.#hint()
  }

  #followDefragmentations(): void {
    const { segments } = this.#parts.state
    if (this.#served.length === 0 && this.#asked.length > 0) {
      this.#served = this.#asked.splice(0)
      this.#doomed = new Set(segments.filter(({ freedBytes }) => freedBytes > 0))
      for (const segment of this.#doomed) segment.isSealed = true
    }
    if (!segments.some(segment => this.#doomed.has(segment))) this.#answer(undefined)
  }

  #answer(failure: Status | undefined): void {
    this.#doomed.clear()
    for (const done of this.#served.splice(0)) done(failure)
    if (this.#asked.length > 0) this.#again()
  }

  /** `#nextRun` returns the first neighbours that are worth a rewrite and fit into one segment. */
  #nextRun(): Segment[] | undefined {
    const { state, folder } = this.#parts
    const isWasteful = (segment: Segment): boolean => isSparse(segment) || this.#doomed.has(segment)
    const isWorthIt = (run: Segment[]): boolean => run.length >= SMALL_RUN_MIN || run.some(isWasteful)
    let run: Segment[] = []
    let bytes = 0
    let count = 0
    for (const segment of state.segments) {
      const mayJoin = segment.isSealed && (isWasteful(segment) || this.#isSmall(segment))
      const fits =
        bytes + segment.liveBytes <= folder.limits.segmentBytes &&
        count + segment.liveCount <= SEGMENT_RECORDS_MAX
      if (!mayJoin || !fits) {
        if (isWorthIt(run)) return run
        run = []
        bytes = 0
        count = 0
      }
      if (!mayJoin) continue
      run.push(segment)
      bytes += segment.liveBytes
      count += segment.liveCount
    }
    return isWorthIt(run) ? run : undefined
  }

  #rewrite(sources: readonly Segment[]): void {
    const { state, folder } = this.#parts
    const rewrite = new Rewrite(folder, sources)
    this.#run(sources, rewrite.write(), error => {
      const isOfUse = error === undefined && state === this.#parts.state
      folder.drop(isOfUse ? rewrite.commit(state) : [rewrite.copy])
      if (error === undefined || !isNoRoom(error)) return
      this.#answer(NO_ROOM)
      this.#pause()
    })
  }

  #hint(): void {
    const { state, folder } = this.#parts
    const segment = state.segments.find(
      segment =>
        segment.hint === 'none' &&
        segment.isSealed &&
        segment.written === segment.length &&
        deservesHint(segment, folder.limits.segmentBytes * SMALL_PART),
    )
    if (segment === undefined) return
    // A hint that finds no room is not tried again: it would only shorten the next start.
    segment.hint = 'skipped'
    this.#run([segment], writeHint(folder, segment), () => undefined)
  }

  #run(held: readonly Segment[], task: Task, done: (error: DiskError | undefined) => void): void {
    const { folder } = this.#parts
    this.#isBusy = true
    folder.hold(held)
    folder.lane.run(task, error => {
      if (error !== undefined && !isNoRoom(error)) {
        folder.events.failed(error)
        return
      }
      this.#isBusy = false
      done(error)
      folder.drop(held)
      this.#again()
    })
  }

  #pause(): void {
    if (this.#isPaused) return
    const { folder } = this.#parts
    this.#isPaused = true
    folder.note(`no room in ${folder.path} to rewrite a segment: trying again in ${RETRY_MS / 1000} s`)
    folder.later(RETRY_MS, () => {
      this.#isPaused = false
      this.#again()
    })
  }

  #again(): void {
    this.isDue = true
    this.#parts.wake()
  }

  #isSmall(segment: Segment): boolean {
    return segment.length < this.#parts.folder.limits.segmentBytes * SMALL_PART
  }
}

/** Rewriting a segment that is less than half alive frees more than it writes. */
function isSparse(segment: Segment): boolean {
  return segment.freedBytes > segment.liveBytes
}
