import { spawn } from 'node:child_process'
import { closeSync, openSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { identify, isRunning, type ProcessIdentity } from './identity.ts'

export { readNote as readJson } from '../../../fs/host/mark.ts'

/** The time between SIGTERM and SIGKILL. */
const STOP_MS = 10_000
const POLL_MS = 50
const LOG_LINES = 3

/** A process that goes on when the command that started it has ended. */
export interface Service {
  process: ProcessIdentity
  /** The port of 127.0.0.1 that it serves. */
  port: number
}

/**
 * Starts a process of Node that goes on without this one, in a session of its own.
 *
 * @param log the file for its stdout and stderr
 * @throws UserError when it ends at once
 */
export async function startService(words: readonly string[], log: string): Promise<ProcessIdentity> {
  const file = openSync(log, 'a', 0o600)
  try {
    const child = spawn(process.execPath, ['--disable-warning=ExperimentalWarning', ...words], {
      stdio: ['ignore', file, file],
      detached: true,
      // The service must not depend on the caller's working directory, which may be removed.
      cwd: '/',
    })
    const failed = new Promise<never>((_, reject) => child.once('error', reject))
    failed.catch(() => undefined)
    child.unref()
    const identity = child.pid === undefined ? await failed : await identify(child.pid)
    if (identity === undefined) throw new UserError(await explain(words, log))
    return identity
  } finally {
    closeSync(file)
  }
}

/**
 * Waits until something holds, while a process goes on.
 *
 * @throws UserError when the process ends or the time is over
 */
export async function waitFor(
  what: string,
  holds: () => Promise<boolean>,
  { process, log, timeoutMs }: { process: ProcessIdentity; log: string; timeoutMs: number },
): Promise<void> {
  const endMs = performance.now() + timeoutMs
  while (!(await holds())) {
    if (!(await isRunning(process))) throw new UserError(await explain([what], log))
    if (performance.now() > endMs)
      throw new UserError(`${what} did not start within ${timeoutMs / 1000} s (${log})`)
    await new Promise(resolve => setTimeout(resolve, POLL_MS))
  }
}

/** Stops a process, gracefully if possible. */
export async function stopService(identity: ProcessIdentity): Promise<void> {
  const endMs = performance.now() + STOP_MS
  for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
    if (!(await isRunning(identity))) return
    try {
      process.kill(identity.pid, signal)
    } catch {
      return // It ended by itself in between.
    }
    while ((await isRunning(identity)) && (signal === 'SIGKILL' || performance.now() < endMs))
      await new Promise(resolve => setTimeout(resolve, POLL_MS))
  }
}

/** Keeps a value as JSON, for this user only. */
export async function writeJson(path: string, value: unknown): Promise<void> {
  await replaceFile(path, `${JSON.stringify(value, null, 2)}\n`, { mode: 0o600 })
}

/** An unreadable log must not hide the failure that it would explain. */
async function explain(words: readonly string[], log: string): Promise<string> {
  const text = await readFile(log, 'utf8').catch(() => '')
  const lines = text.trim().split('\n').slice(-LOG_LINES).join('; ')
  return `${words[0]} exited at startup: ${lines || 'no output'} (${log})`
}
