import { existsSync } from 'node:fs'

const SHELL = '/bin/sh'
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
  process.on('exit', leaveThreads)
}

/**
 * Node's exit joins its thread pool, which takes for ever while a thread waits for a disk that hangs. `leaveThreads`
 * then replaces the process by a shell: that ends all threads and, unlike a signal, keeps the status.
 */
function leaveThreads(status: number): void {
  const isBusy = process.getActiveResourcesInfo().some(name => /^(FSReq|CloseReq)/.test(name))
  if (isBusy && existsSync(SHELL)) process.execve?.(SHELL, ['sh', '-c', `exit ${status}`], {})
}

/** `dieBy` raises the signal again, so that the parent sees why the process ended. Process 1 exits with 0. */
export function dieBy(signal: NodeJS.Signals): void {
  for (const [name, handler] of handlers) process.off(name, handler)
  if (process.pid === 1) process.exit(0)
  process.kill(process.pid, signal)
}
