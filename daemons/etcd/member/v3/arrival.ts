import { failpoint } from '#lib/failpoint.ts'
import type { Answer, DiskError } from '../../env.ts'
import type { Frozen, HostedStore, StoreImport } from '../../mvcc/hosted.ts'

/** The sender is paused while more than this waits for the disk. */
const QUEUE_BYTES_MAX = 4 * 1024 * 1024

/** `Arrival` writes the segments that come with another member's snapshot to the disk. */
export class Arrival {
  readonly #store: Pick<HostedStore, 'receive'>
  #import: StoreImport | undefined
  /** The first piece is being written. */
  #queue: Uint8Array[] = []
  #queueBytes = 0
  #error: DiskError | undefined
  #onDrained: (() => void)[] = []

  constructor(store: Pick<HostedStore, 'receive'>) {
    this.#store = store
  }

  /** `error` says why the segments could not be written. Later pieces are ignored. */
  get error(): DiskError | undefined {
    return this.#error
  }

  get isFull(): boolean {
    return this.#queueBytes > QUEUE_BYTES_MAX
  }

  push(piece: Uint8Array): void {
    if (this.#error !== undefined || piece.length === 0) return
    this.#import ??= this.#store.receive()
    this.#queueBytes += piece.length
    if (this.#queue.push(piece) === 1) this.#write()
  }

  /** `whenDrained` calls back when nothing waits for the disk, which may be at once. */
  whenDrained(done: () => void): void {
    if (this.#queue.length === 0) done()
    else this.#onDrained.push(done)
  }

  /** `finish` answers with the imported store, or at once with undefined if the snapshot had none. */
  finish(done: Answer<Frozen | undefined>): void {
    this.whenDrained(() => {
      if (this.#error !== undefined || this.#import === undefined) done(this.#error, undefined)
      else this.#import.finish(done)
    })
  }

  abort(): void {
    if (this.#error === undefined) this.#import?.abort()
    this.#queue = []
    this.#onDrained = []
  }

  #write(): void {
    failpoint('snap.whileReceiving')
    this.#import!.write(this.#queue[0]!, error => {
      this.#queueBytes -= this.#queue.shift()!.length
      if (error !== undefined) {
        this.#error = error
        this.#queue = []
        this.#queueBytes = 0
      }
      if (this.#queue.length > 0) this.#write()
      else for (const done of this.#onDrained.splice(0)) done()
    })
  }
}
