import { Worker } from 'node:worker_threads'
import type { Frame, Screen } from '../terminal.ts'

const TEXT_BYTES_MAX = 4096
/** The longest wait for the thread's write, which blocks while the terminal is stopped by Ctrl-S. */
const LOCK_WAIT_MS = 1000

/** The memory that both threads share. Times are milliseconds of `process.hrtime`. */
interface Shared {
  /** 1 while one of the threads writes. */
  lock: Int32Array
  /** The bytes of `text` that are in use, when the task began, when the last write was, and the interval. */
  numbers: Float64Array
  /** The frame's text before and after the seconds, as JSON. */
  text: Uint8Array
}

/** Standard error, with a thread that keeps the clock of a task moving while the main thread computes. */
export class TickingScreen implements Screen {
  readonly #shared: Shared = {
    lock: new Int32Array(new SharedArrayBuffer(4)),
    numbers: new Float64Array(new SharedArrayBuffer(4 * 8)),
    text: new Uint8Array(new SharedArrayBuffer(TEXT_BYTES_MAX)),
  }
  #thread: Worker | undefined

  get isTTY(): boolean {
    return process.stderr.isTTY === true
  }

  get columns(): number | undefined {
    return process.stderr.columns
  }

  write(text: string): void {
    this.#locked(() => {
      process.stderr.write(text)
      this.#shared.numbers[2] = now()
    })
  }

  /** Writes to stdout. The task's line is erased first, because both may go to one terminal. */
  print(text: string): void {
    this.#locked(() => {
      if (this.isTTY && this.#shared.numbers[0]! > 0) process.stderr.write('\r\x1b[K')
      process.stdout.write(text)
    })
  }

  repeat(frame: Frame | undefined): void {
    const { numbers, text } = this.#shared
    const bytes = Buffer.from(frame === undefined ? '' : JSON.stringify([frame.before, frame.after]))
    this.#locked(() => {
      const lastWrite = numbers[0] === 0 ? now() : numbers[2]!
      if (frame === undefined || bytes.length > text.length) return numbers.fill(0)
      text.set(bytes)
      return numbers.set([bytes.length, now() - frame.elapsedMs, lastWrite, frame.everyMs])
    })
    if (frame === undefined || this.#thread !== undefined) return
    // The thread's program is passed as text, so it needs no file in the npm package and starts at once.
    this.#thread = new Worker(`(${tick})()`, { eval: true, workerData: this.#shared })
    // Without the thread only the clock stands still.
    this.#thread.on('error', () => undefined).unref()
  }

  #locked(act: () => unknown): void {
    const { lock } = this.#shared
    while (Atomics.compareExchange(lock, 0, 0, 1) !== 0)
      if (Atomics.wait(lock, 0, 1, LOCK_WAIT_MS) === 'timed-out') break
    try {
      act()
    } finally {
      Atomics.store(lock, 0, 0)
    }
  }
}

function now(): number {
  return Number(process.hrtime.bigint()) / 1e6
}

/** The program of the thread. It can use nothing else of this file. */
function tick(): void {
  const { writeSync } = process.getBuiltinModule('node:fs')
  const { lock, numbers, text }: Shared = process.getBuiltinModule('node:worker_threads').workerData
  const pollMs = 50
  setInterval(() => {
    if (Atomics.compareExchange(lock, 0, 0, 1) !== 0) return
    try {
      const [length = 0, began = 0, lastWrite = 0, everyMs = 0] = numbers
      const time = Number(process.hrtime.bigint()) / 1e6
      if (length === 0 || time - lastWrite < everyMs) return
      numbers[2] = time
      const [before, after] = JSON.parse(Buffer.from(text.subarray(0, length)).toString())
      writeSync(2, `${before}${((time - began) / 1000).toFixed(1)} s${after}`)
    } catch {
      // A full or closed pipe loses a frame.
    } finally {
      Atomics.store(lock, 0, 0)
      Atomics.notify(lock, 0)
    }
  }, pollMs)
}
