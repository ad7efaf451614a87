const SIGNALS = ['SIGTERM', 'SIGINT'] as const
const handlers = new Map<NodeJS.Signals, () => void>()

/** `catchSignals` calls back on termination signals. It ignores SIGHUP: a closed terminal must not end a server. */
export function catchSignals(callback: (signal: NodeJS.Signals) => void): void {
  for (const signal of SIGNALS) {
    const handler = () => callback(signal)
    handlers.set(signal, handler)
    process.on(signal, handler)
  }
  process.on('SIGHUP', () => {})
}

/** `dieBy` raises the signal again, so that the parent sees why the process ended. Process 1 exits with 0. */
export function dieBy(signal: NodeJS.Signals): void {
  for (const [name, handler] of handlers) process.off(name, handler)
  if (process.pid === 1) process.exit(0)
  process.kill(process.pid, signal)
}
