import { type ChildProcess, spawn } from 'node:child_process'
import { open, rename, rm, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { text } from 'node:stream/consumers'
import { errorCode } from '#lib/errors.ts'
import { syncDirectory } from '#lib/host/durable.ts'
import { readPem } from '#lib/host/pem.ts'
import { withTimeFactor } from '#lib/time/host/factor.ts'
import type { FullIo } from '../io.ts'
import { discover } from './discovery.ts'
import { askPassword } from './password.ts'

/** `processIo` returns the `Io` of the real process. */
export function processIo(): FullIo {
  // `etcdctl ls | head -1` closes the pipe: nobody is left to write for.
  process.stdout.on('error', error => process.exit(errorCode(error) === 'EPIPE' ? 0 : 1))
  return {
    env: withTimeFactor(process.env),
    out: line => void process.stdout.write(line),
    err: line => void process.stderr.write(line),
    readInput: () => text(process.stdin),
    askPassword,
    interrupt: () => abortOn('SIGINT'),
    start,
    readFile: readNamed,
    discover,
    // The server's code would be most of the time that any other command takes to start.
    backUp: async (plan, note) => (await import('../../etcd/client.ts')).backUpData(plan, note),
    write: bytes => new Promise(resolve => process.stdout.write(bytes, () => resolve())),
    input: () => process.stdin,
    termination: () => abortOn('SIGINT', 'SIGTERM'),
    run: (file, words, env) =>
      finish(
        file,
        spawn(file, words, { env: { ...process.env, ...env }, stdio: ['ignore', 'inherit', 'inherit'] }),
      ),
    save,
  }
}

function abortOn(...signals: NodeJS.Signals[]): AbortSignal {
  const controller = new AbortController()
  for (const signal of signals) process.once(signal, () => controller.abort(new Error('interrupted')))
  return controller.signal
}

function start(file: string, words: readonly string[], env: Readonly<Record<string, string>>): Promise<void> {
  return new Promise((resolve, reject) => {
    const child = spawn(file, words, {
      env: { ...process.env, ...env },
      stdio: ['ignore', 'inherit', 'inherit'],
    })
    child.once('spawn', resolve)
    child.once('error', error => reject(startFailure(file, error)))
  })
}

/** `startFailure` says why a program could not be started, in the words that the original has for it. */
export function startFailure(file: string, error: Error): Error {
  // An unreadable folder in PATH gives EACCES, even if the program does not exist anywhere.
  const isAbsent = ['ENOENT', 'EACCES'].includes(errorCode(error) ?? '')
  const missing = isAbsent && !file.includes('/')
  return missing ? new Error(`exec: "${file}": executable file not found in $PATH`) : error
}

/** `finish` waits for a program, and returns its status or the signal that ended it. */
export function finish(file: string, child: ChildProcess): Promise<number | string> {
  return new Promise((resolve, reject) => {
    child.once('error', error => reject(startFailure(file, error)))
    child.once('close', (status, signal) => resolve(status ?? String(signal)))
  })
}

/** `save` writes `PATH.part` first, as the original does, and removes it after a failure. */
export async function save(path: string, chunks: AsyncIterable<Uint8Array>): Promise<void> {
  const part = `${path}.part`
  // A part that was left behind may have a wider mode.
  await using file = await rm(part, { force: true })
    .then(() => open(part, 'wx', 0o600))
    .catch(error => Promise.reject(new Error(`could not open ${part} (${openFailure(part, error).message})`)))
  try {
    await writeFile(file, chunks)
    await file.sync()
    await rename(part, path)
  } catch (error) {
    await rm(part, { force: true })
    throw error
  }
  await syncDirectory(dirname(path))
}

/** `readNamed` reads a file of certificates or keys, with Go's words for the usual errors. */
export async function readNamed(path: string): Promise<string> {
  return await readPem(path).catch(error => Promise.reject(openFailure(path, error)))
}

function openFailure(path: string, error: Error): Error {
  const why = OPEN_ERRORS.get(errorCode(error) ?? '')
  return why === undefined ? error : new Error(`open ${path}: ${why}`)
}

const OPEN_ERRORS = new Map([
  ['ENOENT', 'no such file or directory'],
  ['EACCES', 'permission denied'],
  ['ENOTDIR', 'not a directory'],
  ['EISDIR', 'is a directory'],
])
