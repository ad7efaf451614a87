import { UserError } from '#lib/errors.ts'
import { type Ended, tryTool } from '#lib/host/run.ts'

/** These programs take milliseconds, but a machine that boots without KVM is slow. */
const TOOL_MS_MAX = 60_000

/** A `Tool` runs a program such as `ip`, and returns any exit status. @throws UserError if it cannot start, or hangs */
export type Tool = (program: string, args: readonly string[], input?: string) => Promise<Ended>

/** `systemTool` runs the programs of this machine. */
export const systemTool: Tool = (program, args, input) =>
  tryTool(program, args, { input, timeoutMs: TOOL_MS_MAX })

/** `outputOf` runs a program that must succeed. @throws UserError with its first line of errors, which has the cause */
export async function outputOf(
  tool: Tool,
  program: string,
  args: readonly string[],
  input?: string,
): Promise<string> {
  const { status, stdout, stderr } = await tool(program, args, input)
  if (status === 0) return stdout.toString()
  throw new UserError(`${program} ${args[0]}: ${stderr.split('\n')[0] || `exited with status ${status}`}`)
}
