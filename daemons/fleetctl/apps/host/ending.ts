import { constants } from 'node:os'

const ENDINGS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

/** `beforeEnding` calls `lastAct` if a signal ends the program before the result is disposed of. */
export function beforeEnding(lastAct: () => void): Disposable {
  const onEnding = (signal: NodeJS.Signals): void => {
    lastAct()
    // The listener of a tunnel comes after this one, and has to end its SSH client.
    process.nextTick(() => process.exit(128 + constants.signals[signal]))
  }
  for (const signal of ENDINGS) process.prependListener(signal, onEnding)
  return {
    [Symbol.dispose]() {
      for (const signal of ENDINGS) process.off(signal, onEnding)
    },
  }
}
