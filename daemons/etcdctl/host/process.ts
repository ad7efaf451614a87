import { spawn } from 'node:child_process'
import { text } from 'node:stream/consumers'
import { errorCode } from '#lib/errors.ts'
import { readPem } from '#lib/host/pem.ts'
import { backUpData } from '../../etcd/client.ts'
import type { Io } from '../io.ts'
import { discover } from './discovery.ts'
import { askPassword } from './password.ts'

/** `processIo` returns the `Io` of the real process. */
export function processIo(): Io {
  // `etcdctl ls | head -1` closes the pipe: nobody is left to write for.
  process.stdout.on('error', error => process.exit(errorCode(error) === 'EPIPE' ? 0 : 1))
  return {
    env: process.env,
    out: line => void process.stdout.write(line),
    err: line => void process.stderr.write(line),
    readInput: () => text(process.stdin),
    askPassword,
    interrupt,
    start,
    readFile: readNamed,
    discover,
    backUp: backUpData,
  }
}

function interrupt(): AbortSignal {
  const controller = new AbortController()
  process.once('SIGINT', () => controller.abort(new Error('interrupted')))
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

async function readNamed(path: string): Promise<string> {
  try {
    return await readPem(path)
  } catch (error) {
    const why = OPEN_ERRORS.get(errorCode(error) ?? '')
    throw why === undefined ? error : new Error(`open ${path}: ${why}`)
  }
}

const OPEN_ERRORS = new Map([
  ['ENOENT', 'no such file or directory'],
  ['EACCES', 'permission denied'],
  ['ENOTDIR', 'not a directory'],
  ['EISDIR', 'is a directory'],
])
