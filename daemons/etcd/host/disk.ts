import * as fs from 'node:fs'
import type { Answer, Disk, DiskError, File } from '../member/env.ts'

/** A member's folders and files are private to its user. */
const FOLDER_MODE = 0o700
const FILE_MODE = 0o600
/** Pieces that the kernel takes in one call (IOV_MAX). */
const PIECES_MAX = 1024
/**
 * Writes up to this size are synchronous and bypass the thread pool: the kernel only copies the bytes, which is faster
 * than a round trip to a thread. The log's writes are this short, and each is waited for.
 */
const AT_ONCE_BYTES_MAX = 64 * 1024
/**
 * That holds only within this time after a sync of the file has answered, as in a stream of writes. Otherwise the disk
 * may hang by now, and a write that blocks would stop the whole process.
 */
const AT_ONCE_MS_MAX = 5
const QUICK_SYNC_MS = 50

/** The delay between tries to open a file while too many are open, and the number of tries. */
const OPEN_RETRY_MS = 100
const OPEN_TRIES_MAX = 300

type OpenDone = (error: NodeJS.ErrnoException | null, descriptor: number) => void

export interface NodeDiskOptions {
  /** Called after each sync of a file, with how long it took in milliseconds. */
  onSync?: (path: string, durationMs: number) => void
  /** Opens files for reading only: for a backup of what may not be changed. */
  isReadOnly?: boolean
  /** Reports success without syncing, so a power cut may lose anything. */
  skipsSync?: boolean
}

/** The disk of this machine. Answers with the errors of the system by their codes. */
export function nodeDisk(options: NodeDiskOptions = {}): Disk {
  const existing = options.isReadOnly === true ? 'r' : 'r+'
  return {
    makeFolder: (path, done) =>
      fs.mkdir(path, { recursive: true, mode: FOLDER_MODE }, error => done(map(error))),
    list: (path, done) =>
      fs.readdir(path, (error, names) => (error === null ? done(undefined, names) : done(map(error), []))),
    open: (path, { create }, done) =>
      openFile(path, create ? 'wx+' : existing, (error, descriptor) => {
        if (error === null) done(undefined, new NodeFile(path, descriptor, options))
        else done(map(error), undefined as never)
      }),
    rename: (from, to, done) => fs.rename(from, to, error => done(map(error))),
    remove: (path, done) => fs.unlink(path, error => done(map(error))),
    syncFolder: options.skipsSync === true ? (_path, done) => process.nextTick(done, undefined) : syncFolder,
  }
}

/**
 * `openFile` retries while the process or the machine is out of file descriptors. Clients of any program may have used
 * them up, and the failed open has changed nothing.
 */
function openFile(path: string, flags: string, done: OpenDone, triesLeft = OPEN_TRIES_MAX): void {
  fs.open(path, flags, FILE_MODE, (error, descriptor) => {
    const isFull = error?.code === 'EMFILE' || error?.code === 'ENFILE'
    if (isFull && triesLeft > 1) setTimeout(openFile, OPEN_RETRY_MS, path, flags, done, triesLeft - 1)
    else done(error, descriptor)
  })
}

/** A folder's names become durable by a sync of the folder itself, which must be open for that. */
function syncFolder(path: string, done: Answer): void {
  openFile(path, 'r', (error, descriptor) => {
    if (error !== null) {
      done(map(error))
      return
    }
    fs.fsync(descriptor, failed => fs.close(descriptor, () => done(map(failed))))
  })
}

class NodeFile implements File {
  readonly #path: string
  readonly #descriptor: number
  readonly #options: NodeDiskOptions
  #syncedMs = Number.NEGATIVE_INFINITY

  constructor(path: string, descriptor: number, options: NodeDiskOptions) {
    this.#path = path
    this.#descriptor = descriptor
    this.#options = options
  }

  size(done: Answer<number>): void {
    fs.fstat(this.#descriptor, (error, stats) =>
      error === null ? done(undefined, stats.size) : done(map(error), 0),
    )
  }

  read(offset: number, length: number, done: Answer<Uint8Array>): void {
    const bytes = Buffer.allocUnsafeSlow(length)
    let had = 0
    const step = (): void => {
      fs.read(this.#descriptor, bytes, had, length - had, offset + had, (error, count) => {
        if (error !== null) {
          done(map(error), bytes.subarray(0, 0))
          return
        }
        had += count
        if (count === 0 || had === length) done(undefined, bytes.subarray(0, had))
        else step()
      })
    }
    step()
  }

  readNow(offset: number, into: Uint8Array): number | DiskError {
    let had = 0
    try {
      while (had < into.length) {
        const count = fs.readSync(this.#descriptor, into, had, into.length - had, offset + had)
        if (count === 0) break
        had += count
      }
    } catch (thrown) {
      return map(thrown as NodeJS.ErrnoException)!
    }
    return had
  }

  write(offset: number, pieces: readonly Uint8Array[], done: Answer): void {
    const [first] = pieces
    const isAtOnce = pieces.length === 1 && first!.length <= AT_ONCE_BYTES_MAX
    if (isAtOnce && performance.now() - this.#syncedMs < AT_ONCE_MS_MAX) this.#writeNow(offset, first!, done)
    else if (pieces.length === 1) this.#writeOne(offset, first!, done)
    else this.#writeMany(offset, pieces.slice(), done)
  }

  #writeNow(offset: number, piece: Uint8Array, done: Answer): void {
    let error: DiskError | undefined
    try {
      let had = 0
      while (had < piece.length && error === undefined) {
        const count = fs.writeSync(this.#descriptor, piece, had, piece.length - had, offset + had)
        if (count === 0) error = stuck(this.#path)
        had += count
      }
    } catch (thrown) {
      error = map(thrown as NodeJS.ErrnoException)
    }
    process.nextTick(done, error)
  }

  #writeOne(offset: number, piece: Uint8Array, done: Answer): void {
    fs.write(this.#descriptor, piece, 0, piece.length, offset, (error, count) => {
      if (error !== null) done(map(error))
      else if (count === piece.length) done(undefined)
      else if (count === 0) done(stuck(this.#path))
      else this.#writeOne(offset + count, piece.subarray(count), done)
    })
  }

  #writeMany(offset: number, pieces: Uint8Array[], done: Answer): void {
    if (pieces.length === 0) {
      // Even an empty write calls back asynchronously.
      process.nextTick(done, undefined)
      return
    }
    fs.writev(this.#descriptor, pieces.slice(0, PIECES_MAX), offset, (error, count) => {
      if (error !== null) {
        done(map(error))
        return
      }
      let rest = count
      let whole = 0
      while (whole < pieces.length && rest >= pieces[whole]!.length) rest -= pieces[whole++]!.length
      const left = pieces.slice(whole)
      if (left.length === 0) done(undefined)
      else if (count === 0) done(stuck(this.#path))
      else {
        left[0] = left[0]!.subarray(rest)
        this.#writeMany(offset + count, left, done)
      }
    })
  }

  truncate(length: number, done: Answer): void {
    fs.ftruncate(this.#descriptor, length, error => done(map(error)))
  }

  /** `sync` flushes the file's data and length but not its times, to avoid the file system's journal if possible. */
  sync(done: Answer): void {
    const { onSync, skipsSync } = this.#options
    const start = performance.now()
    if (skipsSync === true) {
      this.#syncedMs = start
      process.nextTick(done, undefined)
      return
    }
    fs.fdatasync(this.#descriptor, error => {
      const end = performance.now()
      // A slow sync announces a slow write.
      if (end - start < QUICK_SYNC_MS) this.#syncedMs = end
      onSync?.(this.#path, end - start)
      done(map(error))
    })
  }

  close(done: Answer): void {
    fs.close(this.#descriptor, error => done(map(error ?? null)))
  }
}

/** `map` treats the file size limit (RLIMIT_FSIZE) like a full disk: there is no room now, but may be later. */
function map(error: NodeJS.ErrnoException | null): DiskError | undefined {
  if (error === null) return undefined
  return { code: error.code === 'EFBIG' ? 'ENOSPC' : (error.code ?? 'EIO'), message: error.message }
}

function stuck(path: string): DiskError {
  return { code: 'EIO', message: `${path}: a write made no progress` }
}
