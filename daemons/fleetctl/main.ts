import { endWithReader, processIo } from './host/process.ts'
import { runProgram } from './program.ts'

/**
 * The `fleetctl` command line.
 *
 * @param args without the name of the program
 * @returns the status of the process
 */
export async function main(args: string[]): Promise<number> {
  endWithReader()
  return await runProgram(args, {
    ...processIo(),
    runApps: async (command, context) => (await import('./apps/host/run.ts')).runApps(command, context),
    runDashboard: async context => (await import('./dashboard/host/run.ts')).runDashboard(context),
  })
}

// Called as a file of its own, as tests do; in the binary, its entry calls `main`. No other program of the npm package may
// import this file: it would move into a shared chunk, where this is never true.
if (import.meta.main) void main(process.argv.slice(2)).then(status => process.exit(status))
