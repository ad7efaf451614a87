import * as fs from 'node:fs'
import { UserError } from '#lib/errors.ts'
import { fieldsIn } from '#lib/object.ts'

/** `acquireLock` gives up after this many tries while other processes keep taking and releasing the lock. */
const TRIES_MAX = 8
/** The start time is the 20th field of /proc/PID/stat after the program's name, which may contain spaces. */
const START_FIELD = 19
/** `releaseSoon` waits this long. A lock that stays does no harm, because the next start takes it over. */
const RELEASE_MS_MAX = 1000

export interface Lock {
  /** Releases the lock. */
  release(): void
  /** `releaseSoon` releases the lock without blocking the process, and gives up when the disk hangs. */
  releaseSoon(): Promise<void>
}

/** `Holder` identifies the process that holds a lock. A pid alone is not enough, because pids are reused. */
interface Holder {
  pid: number
  /** `start` is the process's start time, in ticks since boot. */
  start: string
  boot: string
  /** The lock file's device and inode, so that a copied data directory is not locked. Older lock files lack it. */
  file?: string
}

/**
 * Takes the lock file of a data directory for this process, so that no second server writes to it. A lock that a dead
 * process has left is taken over: the kernel keeps no locks that Node could use, so the file names its holder by pid,
 * start and boot, which tells exactly whether the holder is alive. Processes of another pid namespace cannot be seen:
 * do not give one directory to two containers.
 *
 * @throws UserError that names the holder
 */
export function acquireLock(path: string): Lock {
  const draft = `${path}.${process.pid}`
  fs.writeFileSync(draft, '', { mode: 0o600 })
  const mine = JSON.stringify({ ...self(), file: identityOf(draft) })
  fs.writeFileSync(draft, mine)
  try {
    for (let time = 0; time < TRIES_MAX; time++) {
      if (tryLink(draft, path))
        return { release: () => releaseLock(path, mine), releaseSoon: () => releaseSoon(path, mine) }
      const text = readOr(path, undefined)
      if (text === undefined) continue // given back just now
      const holder = parse(text)
      const isCopy = holder?.file !== undefined && holder.file !== identityOf(path)
      if (holder !== undefined && !isCopy && isAlive(holder))
        throw new UserError(`${path}: the data directory is in use by process ${holder.pid}`)
      // An unparsable lock file is removed too: a power cut may leave the name without the content.
      if (!takeAway(path, text))
        throw new UserError(`${path}: the data directory was taken by another process just now`)
    }
  } finally {
    fs.rmSync(draft, { force: true })
  }
  throw new UserError(`${path}: the lock cannot be taken`, 'remove the file if no server uses the directory')
}

/** `tryLink` uses a hard link, so that the lock file appears atomically with its content. */
function tryLink(draft: string, path: string): boolean {
  try {
    fs.linkSync(draft, path)
    return true
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return false
    throw error
  }
}

/** Removes a dead process's lock. False when it turned out to be another one's, which is put back. */
function takeAway(path: string, text: string): boolean {
  const aside = `${path}.${process.pid}.stale`
  try {
    fs.renameSync(path, aside)
  } catch {
    return true // somebody else was faster
  }
  const isSame = readOr(aside, text) === text
  if (!isSame) tryLink(aside, path)
  fs.rmSync(aside, { force: true })
  return isSame
}

function releaseLock(path: string, mine: string): void {
  if (readOr(path, '') === mine) fs.rmSync(path, { force: true })
}

function releaseSoon(path: string, mine: string): Promise<void> {
  return new Promise(resolve => {
    const timer = setTimeout(resolve, RELEASE_MS_MAX)
    const done = (): void => {
      clearTimeout(timer)
      resolve()
    }
    fs.readFile(path, 'utf8', (_error, text) => (text === mine ? fs.unlink(path, done) : done()))
  })
}

function self(): Holder {
  return { pid: process.pid, start: startOf(process.pid) ?? '', boot: bootId() }
}

function isAlive(holder: Holder): boolean {
  return holder.boot === bootId() && holder.start === startOf(holder.pid)
}

/** `startOf` returns a process's start time, or undefined if it does not exist or is a zombie. */
function startOf(pid: number): string | undefined {
  const stat = readOr(`/proc/${pid}/stat`, '')
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  return fields[0] === 'Z' ? undefined : fields[START_FIELD]
}

function bootId(): string {
  return readOr('/proc/sys/kernel/random/boot_id', '').trim()
}

/** `identityOf` returns a file's device and inode, or '' if it has just been removed. */
function identityOf(path: string): string {
  const stat = fs.statSync(path, { bigint: true, throwIfNoEntry: false })
  return stat === undefined ? '' : `${stat.dev}:${stat.ino}`
}

function parse(text: string): Holder | undefined {
  const { pid, start, boot, file } = fieldsIn(text)
  if (!Number.isSafeInteger(pid) || typeof start !== 'string' || typeof boot !== 'string') return undefined
  return { pid: pid as number, start, boot, ...(typeof file === 'string' ? { file } : {}) }
}

function readOr<T>(path: string, otherwise: T): string | T {
  try {
    return fs.readFileSync(path, 'utf8')
  } catch {
    return otherwise
  }
}
