import { execFile } from 'node:child_process'
import { readFile } from 'node:fs/promises'
import { posix } from 'node:path'
import { errorCode, UserError } from '#lib/errors.ts'
import { unlessAbsent } from '#lib/host/files.ts'

/** `Ran` holds a program's output and exit status. The status is 128 or more if it was killed. */
export interface Ran {
  status: number
  stdout: string
  stderr: string
}

export type Runner = (program: string, args: readonly string[], input?: string) => Promise<Ran>

/** mkfs on a slow disk may take long; systemctl with --no-block does not. */
const PROGRAM_MS = 120_000
const OUTPUT_BYTES_MAX = 1024 * 1024
const ENDED = 128

/** Runs programs of this machine, each for two minutes at most. */
export const runProgram: Runner = (program, args, input) =>
  new Promise((resolve, reject) => {
    const options = { timeout: PROGRAM_MS, maxBuffer: OUTPUT_BYTES_MAX, encoding: 'utf8' as const }
    const child = execFile(program, args, options, (error, stdout, stderr) => {
      if (error === null) resolve({ status: 0, stdout, stderr })
      else if (errorCode(error) === 'ENOENT') reject(new UserError(`${program}: command not found`))
      else resolve({ status: typeof error.code === 'number' ? error.code : ENDED, stdout, stderr })
    })
    // A program that ends before it has read its input is judged by its status.
    child.stdin?.on('error', () => undefined).end(input)
  })

export interface Target {
  /** `/`, or a folder that replaces it in tests and images. Paths and links of plans lie below it. */
  root: string
  run: Runner
  /** Whether owners can be set, which only root can do. */
  chown: boolean
  /** Days since 1970. */
  today: number
  /** Writes one line to the journal. */
  log: (line: string) => void
  /** Writes one line to the journal and the screen. The default is `log`. */
  warn?: (line: string) => void
  /** Waits for devices, and returns the nodes of those that appeared. Without it, devices are taken as they are named. */
  devices?: (names: readonly string[]) => Promise<ReadonlyMap<string, string>>
}

/** Exists when the machine runs on an empty STATE in memory, and so has no record of what it did. */
export const STATE_LOST = '/run/orlop/state-lost'

/** `locate` says where a path of a plan is on this system. */
export function locate({ root }: Pick<Target, 'root'>, path: string): string {
  return posix.join(root, path)
}

/** The text of a file, or undefined when there is none. */
export async function readText(path: string): Promise<string | undefined> {
  return await unlessAbsent(readFile(path, 'utf8'))
}

/** `complaint` returns the last line of a program's stderr, or else its status, for a message. */
export function complaint({ status, stderr }: Ran): string {
  return stderr.trim().split('\n').at(-1) || `status ${status}`
}
