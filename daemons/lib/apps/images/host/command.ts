import { spawn } from 'node:child_process'
import { fstatSync } from 'node:fs'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { errorCode, UserError } from '../../../errors.ts'
import type { Clock } from '../../../time/clock.ts'
import { systemClock } from '../../../time/host/clock.ts'
import { Standstill } from '../../../time/standstill.ts'
import { reasonOf } from '../image.ts'

/** The command is ended when no byte of its archive has moved for this long. */
const STILL_MINUTES_MAX = 60
const ERROR_LENGTH_MAX = 4096

/** `DockerCommand` is the program `docker` with its first arguments. */
export interface DockerCommand {
  words: readonly string[]
  env?: NodeJS.ProcessEnv
  signal?: AbortSignal
  clock?: Clock
}

/** `runDocker` runs a command with an archive as its input or output. @throws UserError with Docker's words */
export async function runDocker(
  { words: [program, ...first], env, signal, clock = systemClock }: DockerCommand,
  args: readonly string[],
  { input, output }: { input?: AsyncIterable<Uint8Array>; output?: number },
): Promise<void> {
  const child = spawn(program!, [...first, ...args], {
    stdio: ['pipe', output ?? 'ignore', 'pipe'],
    killSignal: 'SIGKILL',
    env,
    signal,
  })
  using standstill = new Standstill(clock, STILL_MINUTES_MAX * 60_000, async () =>
    output === undefined ? 0 : fstatSync(output).size,
  )
  standstill.signal.addEventListener('abort', () => child.kill('SIGKILL'))
  async function* noted(): AsyncGenerator<Uint8Array> {
    for await (const piece of input ?? []) {
      standstill.noteProgress()
      yield piece
    }
  }
  let errors = ''
  child.stderr!.setEncoding('utf8').on('data', text => (errors = (errors + text).slice(-ERROR_LENGTH_MAX)))
  // Docker notices an input that is cut off, and its status tells of one that it has stopped reading.
  pipeline(Readable.from(noted()), child.stdin!).catch(() => {})
  const status = await new Promise((resolve, reject) => {
    child.on('close', resolve)
    child.on('error', error => reject(new UserError(`cannot run docker ${args[0]} (${errorCode(error)})`)))
  })
  if (standstill.signal.aborted)
    throw new UserError(`docker ${args[0]} has made no progress for ${STILL_MINUTES_MAX} minutes`)
  if (status !== 0) throw new UserError(`docker ${args[0]}: ${reasonOf(errors) || `status ${status}`}`)
}
