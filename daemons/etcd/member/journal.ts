import { failpoint } from '#lib/failpoint.ts'
import type { Entry, HardState, SnapshotMeta } from '../raft/types.ts'
import type { SnapshotStore } from '../snap/store.ts'
import { APPEND_BYTES_MAX, type Log } from '../wal/log.ts'
import type { DiskError } from './env.ts'

/** `Save` holds the parts of one `Ready` that must be persisted. */
interface Save {
  hardState: HardState | undefined
  snapshot: SnapshotMeta | undefined
  /** The data of `snapshot`. */
  chunks: readonly Uint8Array[]
  entries: readonly Entry[]
  done: () => void
  replacesOlder?: boolean
}

/** This member's own snapshot that waits to be written. */
interface Own {
  meta: SnapshotMeta
  chunks: Iterator<Uint8Array>
  done: (saved: boolean) => void
  /** The older snapshots are removed. This one may have the index of the newest, and then takes its place. */
  replacesOlder: boolean
}

const NO_CHUNKS: readonly Uint8Array[] = []
/** `APPEND_BYTES` limits one append to well below the log's maximum. A single entry is always allowed. */
const APPEND_BYTES = APPEND_BYTES_MAX / 2
const ENTRY_OVERHEAD_BYTES = 64
/** The delay before retrying a write that found no disk space. */
const RETRY_MS = 2000

/**
 * `Journal` writes the core's output, in order, to the log and snapshots (duties 2, 3 and 8 of `raft.ts`).
 *
 *   saves ──► queue ──► log.append ──► done             a leader's snapshot stops the queue until it is on disk and
 *                │                                      marked; one snapshot is written at a time
 *                └───► snapshots.save ──► log.mark ──► the rest of the queue
 *
 * Saves that find no disk space wait in order and are retried. The core's writes in flight bound the queue.
 */
export class Journal {
  readonly log: Log
  readonly #snapshots: SnapshotStore
  readonly #setTimer: (delayMs: number, callback: () => void) => void
  readonly #failed: (error: DiskError) => void
  #queue: Save[] = []
  /** Saves that the log accepted but could not write, in order. */
  #returned: Save[] = []
  #own: Own | undefined
  #isWriting = false
  #isInstalling = false
  #isRetrying = false
  #isOver = false
  #snapshotIndex: number
  /** Bytes of entries that the log has accepted. */
  bytesWritten = 0

  constructor(parts: {
    log: Log
    snapshots: SnapshotStore
    /** The index of the newest snapshot marked in the log. */
    snapshotIndex: number
    setTimer: (delayMs: number, callback: () => void) => void
    failed: (error: DiskError) => void
  }) {
    this.log = parts.log
    this.#snapshots = parts.snapshots
    this.#snapshotIndex = parts.snapshotIndex
    this.#setTimer = parts.setTimer
    this.#failed = parts.failed
  }

  /** Saves entries and hard state; `done` when they are durable. */
  append(hardState: HardState | undefined, entries: readonly Entry[], done: () => void): void {
    let from = 0
    let bytes = 0
    for (let at = 0; at < entries.length; at++) {
      const length = entries[at]!.data.length + ENTRY_OVERHEAD_BYTES
      bytes += length
      if (bytes <= APPEND_BYTES || at === from) continue
      // Each piece must leave a valid log, so its commit index may not exceed its last entry.
      const piece = entries.slice(from, at)
      this.#push(upTo(hardState, piece.at(-1)!.index), piece, doNothing)
      from = at
      bytes = length
    }
    this.#push(hardState, from === 0 ? entries : entries.slice(from), done)
    this.#work()
  }

  #push(hardState: HardState | undefined, entries: readonly Entry[], done: () => void): void {
    this.#queue.push({ hardState, snapshot: undefined, chunks: NO_CHUNKS, entries, done })
  }

  /** `install` replaces the whole log with a leader's snapshot, and saves the hard state and entries beside it. */
  install(
    snapshot: SnapshotMeta,
    chunks: readonly Uint8Array[],
    hardState: HardState | undefined,
    entries: readonly Entry[],
    done: () => void,
    replacesOlder = false,
  ): void {
    this.#queue.push({ hardState, snapshot, chunks, entries, done, replacesOlder })
    this.#work()
  }

  /** A hard state that need not be durable. */
  remember(hardState: HardState): void {
    if (this.#queue.length === 0 && this.#returned.length === 0) this.log.remember(hardState)
  }

  /** Writes a snapshot of this member's own; false when there was no room or a leader's has overtaken it. */
  take(
    meta: SnapshotMeta,
    chunks: Iterator<Uint8Array>,
    done: (saved: boolean) => void,
    replacesOlder = false,
  ): void {
    this.#own = { meta, chunks, done, replacesOlder }
    this.#work()
  }

  /** After `end`, no callback runs. */
  end(): void {
    this.#isOver = true
  }

  #work(): void {
    if (this.#isOver) return
    if (this.#returned.length > 0) {
      // The retry is delayed, because the log reports the lack of space on every try.
      this.#retryLater()
      return
    }
    while (!this.#isInstalling && this.#queue.length > 0) {
      const save = this.#queue[0]!
      if (save.snapshot !== undefined) {
        if (!this.#isWriting) this.#install(save, save.snapshot)
        return
      }
      const refusal = this.log.append(save.hardState, save.entries, error => this.#appended(save, error))
      if (refusal !== undefined) {
        if (isTransient(refusal)) this.#retryLater()
        else this.#fail(refusal)
        return
      }
      for (let at = 0; at < save.entries.length; at++) this.bytesWritten += save.entries[at]!.data.length
      this.#queue.shift()
    }
    if (this.#own !== undefined && !this.#isWriting && !this.#isInstalling) this.#takeOwn(this.#own)
  }

  #appended(save: Save, error: DiskError | undefined): void {
    if (this.#isOver) return
    if (error === undefined) {
      save.done()
      if (this.#queue.length > 0) this.#work()
    } else if (isTransient(error)) {
      this.#returned.push(save)
      this.#retryLater()
    } else {
      this.#fail(error)
    }
  }

  #retryLater(): void {
    if (this.#isRetrying) return
    this.#isRetrying = true
    this.#setTimer(RETRY_MS, () => {
      this.#isRetrying = false
      this.retry()
    })
  }

  /** `retry` requeues the failed saves, because there may be space again. */
  retry(): void {
    if (this.#returned.length > 0) {
      this.#queue = this.#returned.concat(this.#queue)
      this.#returned = []
    }
    this.#work()
  }

  #install(save: Save, meta: SnapshotMeta): void {
    this.#isInstalling = true
    this.#write(meta, save.chunks.values(), save.replacesOlder === true, saved => {
      this.#isInstalling = false
      if (saved) {
        save.snapshot = undefined
        save.chunks = NO_CHUNKS
        this.#work()
      } else {
        this.#retryLater()
      }
    })
  }

  #takeOwn({ meta, chunks, done, replacesOlder }: Own): void {
    this.#own = undefined
    if (meta.index < this.#snapshotIndex || (meta.index === this.#snapshotIndex && !replacesOlder)) {
      done(false)
      return
    }
    this.#write(meta, chunks, replacesOlder, saved => {
      done(saved)
      this.#work()
    })
  }

  /** `#write` saves the snapshot, then marks it in the log, then releases the segments no longer needed. */
  #write(
    meta: SnapshotMeta,
    chunks: Iterator<Uint8Array>,
    replacesOlder: boolean,
    done: (saved: boolean) => void,
  ): void {
    this.#isWriting = true
    const finish = (oldest: number): void => {
      this.#isWriting = false
      this.#snapshotIndex = meta.index
      this.#release(oldest)
      done(true)
    }
    this.#snapshots.save(meta, chunks, (error, oldest) => {
      if (this.#isOver) return
      if (error === undefined) {
        const marked = (): void =>
          replacesOlder ? this.#removeOlder(meta.index, finish) : finish(oldest.index)
        if (meta.index === this.#snapshotIndex) marked()
        else this.#mark(meta, marked)
        return
      }
      this.#isWriting = false
      if (isTransient(error)) done(false)
      else this.#fail(error)
    })
  }

  #removeOlder(index: number, done: (oldest: number) => void): void {
    failpoint('snap.beforeRemovingOlder')
    this.#snapshots.removeBefore(index, error => {
      if (error !== undefined) this.#fail(error)
      else if (!this.#isOver) done(index)
    })
  }

  #mark(meta: SnapshotMeta, done: () => void): void {
    const retry = (): void => this.#setTimer(RETRY_MS, () => this.#mark(meta, done))
    if (this.#isOver) return
    const refusal = this.log.mark({ term: meta.term, index: meta.index }, error => {
      if (this.#isOver) return
      if (error !== undefined && isTransient(error)) {
        retry()
      } else if (error !== undefined) {
        this.#fail(error)
      } else {
        done()
      }
    })
    if (refusal === undefined) return
    if (isTransient(refusal)) retry()
    else this.#fail(refusal)
  }

  /** Only one release runs at a time. The next one removes anything that is skipped now. */
  #release(index: number): void {
    this.log.release(index, error => {
      if (error !== undefined && !this.#isOver) this.#fail(error)
      else this.log.retrySpace()
    })
  }

  #fail(error: DiskError): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#failed(error)
  }
}

/** `isTransient` recognizes errors that are worth a retry, because nothing was written. */
export function isTransient({ code }: DiskError): boolean {
  return code === 'ENOSPC' || code === 'EDQUOT' || code === 'EAGAIN'
}

function upTo(hardState: HardState | undefined, index: number): HardState | undefined {
  return hardState === undefined ? undefined : { ...hardState, commit: Math.min(hardState.commit, index) }
}

function doNothing(): void {}
