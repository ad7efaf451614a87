import { processIo } from './host/process.ts'
import { runProgram } from './host/program.ts'

/**
 * The `etcdctl` command line for the v2 API.
 *
 * @param args without the name of the program
 * @returns the status of the process, see `ExitCode`
 */
export async function main(args: string[]): Promise<number> {
  return await runProgram(args, processIo())
}

// Tests run this file directly. In the binary, the entry point calls `main`.
if (import.meta.main) void main(process.argv.slice(2)).then(status => process.exit(status))
