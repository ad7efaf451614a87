import { execFile } from 'node:child_process'
import { UserError } from '#lib/errors.ts'

/** Nothing that is called here may hold up a machine for longer. */
const CALL_MS_MAX = 90_000

/** Runs a program of the system. Gives what it prints. @throws UserError with its last line of errors */
export async function run(program: string, ...args: string[]): Promise<string> {
  return await new Promise((resolve, reject) => {
    execFile(program, args, { timeout: CALL_MS_MAX, encoding: 'utf8' }, (error, stdout, stderr) => {
      if (error === null) return resolve(stdout)
      const reason = stderr.trim().split('\n').at(-1) || error.message
      reject(new UserError(`${program} ${args[0] ?? ''}: ${reason}`))
    })
  })
}

/** Like `run`, for cleanup steps. Returns whether the program succeeded. */
export async function tryRun(program: string, ...args: string[]): Promise<boolean> {
  return await run(program, ...args).then(
    () => true,
    () => false,
  )
}
