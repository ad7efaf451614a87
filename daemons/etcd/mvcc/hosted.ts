import type { Status } from '#lib/grpc/status.ts'
import type { Answer, DiskError, Env } from '../env.ts'
import type { Limits } from './limits.ts'
import type { Change, Result } from './types.ts'
import type { StoreHash, StoreView } from './view.ts'

/** The disk's files must have `readNow`. The store makes one other call to the disk at a time. */
export type StoreEnv = Pick<Env, 'now' | 'setTimer' | 'random' | 'disk'>

export interface StoreOptions {
  /** The store owns this folder, and makes it when it first has something to write. */
  folder: string
  note: (line: string) => void
  /** No file is made, changed or removed. Applied changes stay in memory. */
  isReadOnly?: boolean
  limits?: Partial<Limits>
}

/** `StoreHost` is the store's way back to the member. */
export interface StoreHost {
  /** `wake` asks for a call of `turn`, soon but not before `wake` has returned. */
  wake(): void
  /** `failed` reports damage (ECORRUPT) or a disk error other than lack of room, once. The member must end. */
  failed(error: DiskError): void
  /** `compacted` runs in `turn`, with the hash up to the revision of a compaction that has just finished. */
  compacted?(hash: StoreHash): void
}

/**
 * `HostedStore` is the v3 store as its member sees it; `createStore` of `store.ts` makes an empty one. The host's
 * duties (docs/protocols/etcd-v3-storage.md):
 *
 * 1. Call `open` with the manifest of the snapshot that the log is replayed from, then `start`.
 * 2. Call `turn` after each batch of `apply`, after `install`, and after `wake`.
 * 3. Apply nothing while `isBehind`. Take no new puts or grants while `isFull`.
 * 4. For a snapshot: `freeze` at the applied index, `sync`, then store `manifest`. Release the previous `Frozen` only
 *    when a restart can no longer choose its snapshot, and the new one if its snapshot was not stored.
 * 5. Take a snapshot when `wantsSnapshot`, even if nothing was applied since the last one.
 * 6. Follow leases by the changes that `apply` accepts (grant, revoke, checkpoint). Read `leases` again after `open`
 *    and `install`.
 * 7. Enforce alarms, quota and permissions before `apply`. The store only keeps the table of alarms.
 */
export interface HostedStore extends StoreView {
  /** Nothing was ever applied, loaded or installed: the store has no files, and snapshots need no manifest. */
  readonly isPristine: boolean
  /** Too much waits to be written, or a large delete is under way. `wake` is called when that ends. */
  readonly isBehind: boolean
  /** The disk has no room, or the store has given up its reserve. It retries by itself and loses nothing. */
  readonly isFull: boolean
  /** The newest `Frozen` that is not released keeps segments on the disk that the store no longer needs. */
  readonly wantsSnapshot: boolean

  /**
   * `open` loads the state of a manifest and answers with its `Frozen`. Without a manifest it makes nothing. Either
   * way it removes the files that the manifest does not name, so older manifests may be useless afterwards. Its own
   * errors are ECORRUPT and EVERSION.
   */
  open(manifest: Uint8Array | undefined, done: Answer<Frozen | undefined>): void
  start(host: StoreHost): void
  /**
   * `apply` copies the values that it keeps. A `Status` means that nothing has changed, on any member, except for the
   * one (RESOURCE_EXHAUSTED) that stands for a result beyond `Limits.answerBytes`.
   *
   * @param isAwaited false spares the reads that only the result needs: its ranges and previous values are empty
   * @throws UserError if a record that it needs is damaged or unreadable, after `StoreHost.failed`
   */
  apply(change: Change, isAwaited?: boolean): Result | Status
  /** `turn` starts writes, answers watches, and does one slice of long reads and compaction. Idle, it costs nothing. */
  turn(): void

  /** `freeze` captures the state of this moment. It copies the leases and one bit for each record, but no data. */
  freeze(): Frozen
  /** `receive` takes the bytes of another store's export. The running state is not touched. */
  receive(): StoreImport
  /** `install` replaces the state by an imported one. Watches and reads go on. The caller still releases `imported`. */
  install(imported: Frozen): void
  /** `bump` raises the revision of a restored store, and compacts at the new revision if `marksCompacted`. */
  bump(revisions: number, marksCompacted: boolean): void
  /** `needRoom` gives up the store's reserve, when the log or a snapshot has found the disk full. */
  needRoom(): void
  /** `close` stops all work and closes the files. Other callbacks that are pending never run. */
  close(done: () => void): void
}

/** A `Frozen` is the state of one moment. Its segments stay on the disk until it is released. */
export interface Frozen {
  /** These bytes go into the snapshot file. They have their own version and checksum. */
  readonly manifest: Uint8Array
  readonly revision: number
  /** `sync` makes all that the manifest names durable. After ENOSPC it may be tried again; other errors are fatal. */
  sync(done: Answer): void
  /** `export` needs no `sync`, and keeps the segments by itself, so the `Frozen` may be released at once. */
  export(): StoreExport
  release(): void
}

/** A `StoreExport` reads manifest and segments as one stream, and checks each record. It must be closed. */
export interface StoreExport {
  readonly totalBytes: number
  /** `next` answers with about 1 MiB (more for a large record or manifest), and with undefined after the end. */
  next(done: Answer<Uint8Array | undefined>): void
  /** A pending `next` is not answered after `close`. */
  close(): void
}

/**
 * A `StoreImport` writes an export to new segments. Make one call at a time. An error (ECORRUPT, EVERSION, ENOSPC, …)
 * aborts the import and does no harm to the store.
 */
export interface StoreImport {
  /** Pieces may be cut anywhere. A piece must not change until `done`. */
  write(piece: Uint8Array, done: Answer): void
  /**
   * `finish` syncs, checks and indexes the segments. They have new names here, so the snapshot must store the
   * `manifest` of the result, not the sender's. Releasing the result without `install` removes them.
   */
  finish(done: Answer<Frozen>): void
  /** `abort` may be called at any time. A pending callback then never runs. */
  abort(): void
}
