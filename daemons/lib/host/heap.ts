import { PerformanceObserver } from 'node:perf_hooks'
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8'

/** The size of one semi-space. V8's new space has two, and uses one at a time. */
const HALF_BYTES = 4 * 1024 * 1024
const SPACE = 'new_space'

/**
 * `keepHeapSmall` keeps V8's new space small for the life of the process. By default each semi-space grows to 32 MiB.
 * The objects of an etcd write (node, event, entry) survive, so all of them are copied when a semi-space is full. A
 * large one stalls clients for 10 ms and more now and then; a small one for 1 to 2 ms more often, with the same total
 * work and 90 MiB less memory. The size can be set only on the command line, but the growth factor at any time.
 *
 * The capacity changes only during collections, so a check after each is enough, however busy the processor is:
 * meanwhile it can grow only by the allocations of a turn or two of the event loop. While V8 marks the old space, it
 * puts off copying and lets the new space overflow. The collection that ends the marking removes the overflow.
 *
 * Helper threads are turned off for so little copying. They would have to be woken, and waited for where processors are
 * few.
 */
export function keepHeapSmall(): void {
  setFlagsFromString('--no-parallel-scavenge')
  let mayGrow = true
  const check = (): void => {
    // V8 shrinks the space when the process is idle, so it must be allowed to grow again.
    const isSmall = 2 * capacityOfHalf() <= HALF_BYTES
    if (isSmall === mayGrow) return
    mayGrow = isSmall
    setFlagsFromString(`--semi-space-growth-factor=${isSmall ? 2 : 1}`)
  }
  check()
  new PerformanceObserver(check).observe({ entryTypes: ['gc'] })
}

/**
 * `collectSooner` lets the old space grow to twice its living objects, where V8 allows four times. It is for a process
 * whose objects mostly die old, as the entries of a log do. Their buffers are freed only with them.
 *
 * Buffers count as part of that space. Otherwise each 64 MiB of them starts a full collection, however large the heap is,
 * and the time to load a store grows with the square of its keys.
 */
export function collectSooner(): void {
  setFlagsFromString('--heap-growing-percent=100')
  setFlagsFromString('--external-memory-accounted-in-global-limit')
}

/** `freezeNewSpace` stops the new space from growing, for work that gives `keepHeapSmall` no turn to look at it. */
export function freezeNewSpace(): void {
  setFlagsFromString('--semi-space-growth-factor=1')
}

/**
 * Bytes that the semi-space in use can hold. `space_size` does not tell that: it counts the other half only while V8
 * keeps it, and a full collection may release it.
 */
function capacityOfHalf(): number {
  for (const space of getHeapSpaceStatistics())
    if (space.space_name === SPACE) return space.space_used_size + space.space_available_size
  return 0
}
