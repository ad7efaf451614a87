import { execFile } from 'node:child_process'
import { errorCode, UserError } from '../errors.ts'

/** A tool that has not ended by then hangs. */
const TIMEOUT_MS = 10 * 60_000
const OUTPUT_BYTES_MAX = 1 << 24

export interface Ended {
  status: number
  stdout: Buffer
  stderr: string
}

export interface RunOptions {
  input?: string | undefined
  outputMax?: number | undefined
  timeoutMs?: number | undefined
  env?: NodeJS.ProcessEnv | undefined
  cwd?: string | undefined
}

/** `tryTool` runs a program and returns any exit status. @throws UserError if it cannot start, hangs or is killed */
export async function tryTool(
  program: string,
  args: readonly string[],
  { input = '', outputMax = OUTPUT_BYTES_MAX, timeoutMs = TIMEOUT_MS, env, cwd }: RunOptions = {},
): Promise<Ended> {
  return await new Promise((resolve, reject) => {
    const options = { encoding: 'buffer', timeout: timeoutMs, maxBuffer: outputMax, env, cwd } as const
    const child = execFile(program, args, options, (error, stdout, stderr) => {
      const status = error === null ? 0 : error.code
      if (typeof status === 'number') return resolve({ status, stdout, stderr: stderr.toString().trim() })
      const code = errorCode(error)
      if (code === 'ENOENT') reject(new UserError(`${program} is missing in this system`))
      else if (code === 'ERR_CHILD_PROCESS_STDIO_MAXBUFFER')
        reject(new UserError(`${program} printed more than ${outputMax} bytes`))
      else if (error?.killed) reject(new UserError(`${program} did not end within ${timeoutMs / 1000} s`))
      else if (error?.signal) reject(new UserError(`${program} was killed by ${error.signal}`))
      else reject(new UserError(`cannot start ${program} (${code})`))
    })
    // A tool that has failed stops reading; its status reports the failure.
    child.stdin?.on('error', () => undefined)
    child.stdin?.end(input)
  })
}

/** `runTool` returns the output of a program that must succeed. @throws UserError with its last line of errors */
export async function runTool(
  program: string,
  args: readonly string[],
  options?: RunOptions,
): Promise<Buffer> {
  const { status, stdout, stderr } = await tryTool(program, args, options)
  if (status === 0) return stdout
  throw new UserError(`${program}: ${stderr.split('\n').at(-1) || `exited with status ${status}`}`)
}
