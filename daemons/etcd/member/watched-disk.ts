import type { Answer, Disk, Env, File } from './env.ts'

/** A call is logged once it has taken this long. The original has the same limit. */
const SLOW_MS = 1000
/** The least time between two reports. For one call that hangs it doubles, up to `REPEAT_MS_MAX`. */
const REPEAT_MS = 10_000
const REPEAT_MS_MAX = 300_000
/** Calls under way at once. Node's pool has four threads, and name lookups need one while the others are blocked. */
const CALLS_MAX = 3

/** A call that has not answered. */
interface Call {
  what: string
  folder: string
  startedMs: number
  /** The value of `#ticks` at the start. */
  tick: number
  /** The wait at which it was last logged, or 0. */
  saidMs: number
}

/** `WatchedDisk` passes calls to a disk, knows how long they wait, and logs the slow ones. */
export class WatchedDisk implements Disk {
  readonly #env: Pick<Env, 'now' | 'disk'>
  readonly #log: (line: string) => void
  /** Oldest first. The log, its next segment, the snapshots and the v3 store make one call at a time each. */
  readonly #calls: Call[] = []
  /** Starts the calls beyond `CALLS_MAX`. */
  readonly #queue: (() => void)[] = []
  #ticks = 0
  #saidAtMs = Number.NEGATIVE_INFINITY
  /** Slow calls since the last report. */
  #unsaid = 0

  constructor(env: Pick<Env, 'now' | 'disk'>, log: (line: string) => void) {
    this.#env = env
    this.#log = log
  }

  /** `waitMs` says how long the oldest call has waited, or 0. */
  get waitMs(): number {
    const [oldest] = this.#calls
    return oldest === undefined ? 0 : this.#env.now() - oldest.startedMs
  }

  /** `tick` logs a call that waits, and returns the wait in ticks, to which a pause of the process adds nothing. */
  tick(): number {
    this.#ticks += 1
    const [oldest] = this.#calls
    if (oldest === undefined) return 0
    const ticks = this.#ticks - oldest.tick
    // After a pause, timers run before the answers that have arrived meanwhile.
    if (ticks > 1) this.#sayWaiting(oldest)
    return ticks
  }

  makeFolder(path: string, done: Answer): void {
    this.#call('mkdir', path, done, answer => this.#env.disk.makeFolder(path, answer))
  }

  list(path: string, done: Answer<string[]>): void {
    this.#call('readdir', path, done, answer => this.#env.disk.list(path, answer))
  }

  open(path: string, options: { create: boolean }, done: Answer<File>): void {
    const folder = folderOf(path)
    const opened: Answer<File> = (error, file) =>
      done(error, error === undefined ? this.#watch(folder, file) : file)
    this.#call('open', folder, opened, answer => this.#env.disk.open(path, options, answer))
  }

  rename(from: string, to: string, done: Answer): void {
    this.#call('rename', folderOf(to), done, answer => this.#env.disk.rename(from, to, answer))
  }

  remove(path: string, done: Answer): void {
    this.#call('remove', folderOf(path), done, answer => this.#env.disk.remove(path, answer))
  }

  syncFolder(path: string, done: Answer): void {
    this.#call('sync', path, done, answer => this.#env.disk.syncFolder(path, answer))
  }

  /** Reports name the folder, because a file is renamed while it is open. */
  #watch(folder: string, file: File): File {
    return {
      size: done => this.#call('stat', folder, done, answer => file.size(answer)),
      read: (at, length, done) => this.#call('read', folder, done, answer => file.read(at, length, answer)),
      ...(file.readNow !== undefined && { readNow: file.readNow.bind(file) }),
      write: (at, pieces, done) =>
        this.#call('write', folder, done, answer => file.write(at, pieces, answer)),
      truncate: (length, done) =>
        this.#call('truncate', folder, done, answer => file.truncate(length, answer)),
      sync: done => this.#call('sync', folder, done, answer => file.sync(answer)),
      close: done => this.#call('close', folder, done, answer => file.close(answer)),
    }
  }

  #call<T>(what: string, folder: string, done: Answer<T>, start: (answer: Answer<T>) => void): void {
    const calls = this.#calls
    const call: Call = { what, folder, startedMs: this.#env.now(), tick: this.#ticks, saidMs: 0 }
    const answer: Answer<T> = (error, value) => {
      calls.splice(calls.indexOf(call), 1)
      this.#queue.shift()?.()
      this.#sayDone(call)
      done(error, value)
    }
    if (calls.push(call) <= CALLS_MAX) start(answer)
    else this.#queue.push(() => start(answer))
  }

  #sayWaiting(call: Call): void {
    const nowMs = this.#env.now()
    const waitMs = nowMs - call.startedMs
    const pauseMs = Math.min(Math.max(REPEAT_MS, call.saidMs), REPEAT_MS_MAX)
    if (waitMs < SLOW_MS || nowMs - this.#saidAtMs < pauseMs) return
    call.saidMs = waitMs
    this.#say(call, `has waited for ${seconds(waitMs)}`, nowMs)
  }

  /** The end of a call whose wait was logged is always logged, so that the log shows when the disk came back. */
  #sayDone(call: Call): void {
    const nowMs = this.#env.now()
    const tookMs = nowMs - call.startedMs
    if (tookMs < SLOW_MS) return
    if (call.saidMs === 0 && nowMs - this.#saidAtMs < REPEAT_MS) this.#unsaid += 1
    else this.#say(call, `took ${seconds(tookMs)}`, nowMs)
  }

  #say({ what, folder }: Call, how: string, nowMs: number): void {
    const more = this.#unsaid === 0 ? '' : ` (${this.#unsaid} more slow calls since the last report)`
    this.#saidAtMs = nowMs
    this.#unsaid = 0
    this.#log(`slow disk: ${what} in ${folder} ${how}${more}`)
  }
}

function folderOf(path: string): string {
  return path.slice(0, path.lastIndexOf('/'))
}

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`
}
