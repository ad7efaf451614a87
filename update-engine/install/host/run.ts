import { execFile } from 'node:child_process'
import { errorCode, UserError } from '#lib/errors.ts'

/** Any of the tools has long ended by then, or hangs. */
const TIMEOUT_MS = 10 * 60_000
/** The limit for a tool's output. */
const OUTPUT_BYTES_MAX = 1 << 24

/** `Ended` says how a tool ended. */
export interface Ended {
  status: number
  stdout: Buffer
  stderr: string
}

/** Runs a program of this system, whatever its status. @throws UserError when there is none, or it was ended */
export async function tryTool(
  program: string,
  args: readonly string[],
  { input = '', outputMax = OUTPUT_BYTES_MAX }: { input?: string; outputMax?: number } = {},
): Promise<Ended> {
  return await new Promise((resolve, reject) => {
    const options = { encoding: 'buffer', timeout: TIMEOUT_MS, maxBuffer: outputMax } as const
    const child = execFile(program, args, options, (error, stdout, stderr) => {
      const status = error === null ? 0 : error.code
      if (typeof status === 'number') resolve({ status, stdout, stderr: stderr.toString().trim() })
      else if (errorCode(error) === 'ENOENT') reject(new UserError(`${program} is missing in this system`))
      else reject(new UserError(`${program} was ended: ${error?.message}`))
    })
    // A tool that has failed reads nothing more; its status tells that.
    child.stdin?.on('error', () => undefined)
    child.stdin?.end(input)
  })
}

/** Runs one that must succeed. @returns what it says @throws UserError with its last line */
export async function runTool(program: string, args: readonly string[], input?: string): Promise<Buffer> {
  const { status, stdout, stderr } = await tryTool(program, args, input === undefined ? {} : { input })
  if (status === 0) return stdout
  throw new UserError(`${program}: ${stderr.split('\n').at(-1) || `ended with status ${status}`}`)
}
