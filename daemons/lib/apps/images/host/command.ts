import { spawn } from 'node:child_process'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { errorCode, UserError } from '../../../errors.ts'
import { reasonOf } from '../image.ts'

const MINUTES_MAX = 60
const ERROR_LENGTH_MAX = 4096

/** `DockerCommand` is the program `docker` with its first arguments. */
export interface DockerCommand {
  words: readonly string[]
  env?: NodeJS.ProcessEnv
  signal?: AbortSignal
}

/** `runDocker` runs a command with an archive as its input or output. @throws UserError with Docker's words */
export async function runDocker(
  { words: [program, ...first], env, signal }: DockerCommand,
  args: readonly string[],
  { input, output }: { input?: AsyncIterable<Uint8Array>; output?: number },
): Promise<void> {
  const child = spawn(program!, [...first, ...args], {
    stdio: ['pipe', output ?? 'ignore', 'pipe'],
    killSignal: 'SIGKILL',
    env,
    signal,
  })
  const timer = setTimeout(() => child.kill('SIGKILL'), MINUTES_MAX * 60_000).unref()
  let errors = ''
  child.stderr!.setEncoding('utf8').on('data', text => (errors = (errors + text).slice(-ERROR_LENGTH_MAX)))
  // Docker notices an input that is cut off, and its status tells of one that it has stopped reading.
  pipeline(Readable.from(input ?? []), child.stdin!).catch(() => {})
  try {
    const status = await new Promise((resolve, reject) => {
      child.on('close', resolve)
      child.on('error', error => reject(new UserError(`cannot run docker ${args[0]} (${errorCode(error)})`)))
    })
    if (child.killed) throw new UserError(`docker ${args[0]} took more than ${MINUTES_MAX} minutes`)
    if (status !== 0) throw new UserError(`docker ${args[0]}: ${reasonOf(errors) || `status ${status}`}`)
  } finally {
    clearTimeout(timer)
  }
}
