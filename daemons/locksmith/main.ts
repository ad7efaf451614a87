import { runProgram } from './ctl/program.ts'
import { processIo } from './host/process.ts'

/**
 * The command line `locksmithctl`; the daemon is in `host/locksmithd.ts`.
 *
 * @param args without the name of the program
 * @returns the status of the process
 */
export async function main(args: string[]): Promise<number> {
  return await runProgram(args, processIo())
}

// Called as a file of its own, as tests do; in the binary, its entry calls `main`.
if (import.meta.main) void main(process.argv.slice(2)).then(status => process.exit(status))
