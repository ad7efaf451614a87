import type { Disk, Env } from '../env.ts'

/** `nodeEnv` returns the real environment. A timer of 0 ms fires as soon as the current work is done. */
export function nodeEnv(disk: Disk): Env {
  return {
    now: () => performance.now(),
    wallClock: () => Date.now(),
    setTimer: (delayMs, callback) => {
      if (delayMs === 0) {
        const immediate = setImmediate(callback)
        return () => clearImmediate(immediate)
      }
      const timer = setTimeout(callback, delayMs)
      return () => clearTimeout(timer)
    },
    random: Math.random,
    disk,
  }
}
