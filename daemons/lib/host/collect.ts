import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

/** How often `giveBackWhenQuiet` polls, and the share of that time above which a process is busy. */
const POLL_MS = 20_000
const BUSY = 0.2
const GROWTH_BYTES_MIN = 1.5 * 2 ** 20
/** The collection stops the process, for longer the larger its heap is. V8 collects a large one often enough. */
const HEAP_BYTES_MAX = 48 * 2 ** 20

type Collect = (options?: object) => void
let collect: Collect | undefined

/** `collectGarbage` forces a collection. V8 goes by its own heap, and lets tens of MiB of network buffers pile up. */
export function collectGarbage(): void {
  collector()()
}

/**
 * `release` empties a buffer and frees its memory now. V8 answers a few MiB of dead buffers with a full collection,
 * which costs more than a copy of them. A buffer that shares its memory with others is left as it is.
 */
export function release({ buffer, length }: Buffer): void {
  if (buffer instanceof ArrayBuffer && length > 0 && length === buffer.byteLength) buffer.transfer(0)
}

/**
 * `giveBackWhenQuiet` has a daemon return the memory that a burst of work has left. V8 does that only after a full
 * collection, which a small heap may not need for hours.
 */
export function giveBackWhenQuiet(pollMs = POLL_MS): void {
  const size = (): number => getHeapStatistics().total_physical_size
  let [least, before] = [size(), performance.eventLoopUtilization()]
  setInterval(() => {
    const now = performance.eventLoopUtilization()
    const isQuiet = performance.eventLoopUtilization(now, before).utilization < BUSY
    before = now
    least = Math.min(least, size())
    if (!isQuiet || size() < least + GROWTH_BYTES_MIN || size() > HEAP_BYTES_MAX) return
    collector()({ type: 'major', execution: 'sync', flavor: 'last-resort' })
    least = size()
  }, pollMs).unref()
}

function collector(): Collect {
  if (collect === undefined) {
    setFlagsFromString('--expose-gc')
    collect = runInNewContext('gc') as Collect
  }
  return collect
}
