import { run } from '../v3/host/run.ts'
import { ETCDUTL } from '../v3/host/utility.ts'
import { processIo } from './process.ts'

/**
 * The `etcdutl` command line.
 *
 * @param args without the name of the program
 * @returns the status of the process
 */
export async function main(args: string[]): Promise<number> {
  return await run(ETCDUTL, args, processIo())
}

// Tests run this file directly. In the binary, the entry point calls `main`.
if (import.meta.main) void main(process.argv.slice(2)).then(status => process.exit(status))
