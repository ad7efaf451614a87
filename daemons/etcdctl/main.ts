import { runEtcdctl } from './host/dispatch.ts'
import { processIo } from './host/process.ts'

/**
 * The `etcdctl` command line for the v2 and v3 APIs.
 *
 * @param args without the name of the program
 * @returns the status of the process
 */
export async function main(args: string[]): Promise<number> {
  return await runEtcdctl(args, processIo())
}

// Tests run this file directly. In the binary, the entry point calls `main`.
if (import.meta.main) void main(process.argv.slice(2)).then(status => process.exit(status))
