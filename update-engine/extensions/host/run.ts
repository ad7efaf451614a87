import { UserError } from '#lib/errors.ts'
import { tryTool } from '#lib/host/run.ts'

/** Nothing that is called here may hold up a machine for longer. */
const CALL_MS_MAX = 90_000

/** Runs a program and returns its output. @throws UserError with its last line of errors */
export async function run(program: string, ...args: string[]): Promise<string> {
  const { status, stdout, stderr } = await tryTool(program, args, { timeoutMs: CALL_MS_MAX })
  if (status === 0) return stdout.toString()
  throw new UserError(`${program} ${args[0] ?? ''}: ${stderr.split('\n').at(-1) || `exit status ${status}`}`)
}

/** Like `run`, for probes and cleanup. Returns false for any failure. */
export async function tryRun(program: string, ...args: string[]): Promise<boolean> {
  return await run(program, ...args).then(
    () => true,
    () => false,
  )
}
