// The clocks of a simulation. Loading this file takes over those of the process.

import { AsyncLocalStorage } from 'node:async_hooks'
import { systemClock } from '#lib/time/host/clock.ts'

export const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000]
const START = Date.UTC(2027, 0, 1)

const acting = new AsyncLocalStorage<{ skewMs: number }>()
const intervals = new Map<object, () => void>()
const real = { date: Date.now, performance: performance.now.bind(performance), setInterval, clearInterval }
let passedMs = 0

/** `trueNow` returns the time that no machine knows for sure. */
export const trueNow = (): number => START + passedMs

/** `onMachine` runs work by the clock of a machine. */
export function onMachine<T>(machine: { skewMs: number }, work: () => T): T {
  return acting.run(machine, work)
}

/** `pass` lets time pass. Each interval of the product fires once, as it would have a moment ago. */
export async function pass(ms: number): Promise<void> {
  passedMs += ms
  for (const fire of [...intervals.values()]) fire()
  await new Promise(setImmediate)
}

/** `resetTime` begins a new run. */
export function resetTime(): void {
  passedMs = 0
  intervals.clear()
}

// Outside of a machine, the test runner sees the real clocks.
Date.now = () => (acting.getStore() ? trueNow() + acting.getStore().skewMs : real.date())
performance.now = () => (acting.getStore() ? passedMs + HOUR : real.performance())
systemClock.sleep = pass
globalThis.setInterval = (work, ms, ...more) => {
  if (acting.getStore() === undefined) return real.setInterval(work, ms, ...more)
  const handle = {}
  intervals.set(handle, AsyncLocalStorage.bind(work))
  return handle
}
globalThis.clearInterval = handle => void (intervals.delete(handle) || real.clearInterval(handle))
