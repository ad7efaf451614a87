import { endWithReader, processIo } from './host/process.ts'
import type { Io } from './io.ts'
import { runProgram } from './program.ts'

/**
 * The `fleetctl` command line.
 *
 * @param args without the name of the program
 * @param adapt gives the program what only the npm package has
 * @returns the status of the process
 */
export async function main(args: string[], adapt = (io: Io): Io => io): Promise<number> {
  endWithReader()
  return await runProgram(
    args,
    adapt({
      ...processIo(),
      runApps: async (command, context) => (await import('./apps/host/run.ts')).runApps(command, context),
      runDashboard: async context => (await import('./dashboard/host/run.ts')).runDashboard(context),
    }),
  )
}

// Called as a file of its own, as tests do; in the binary, its entry calls `main`.
if (import.meta.main) void main(process.argv.slice(2)).then(status => process.exit(status))
