import { describeFailure, errorCode, UserError } from '#lib/errors.ts'
import { armFailpoints } from '#lib/host/failpoint.ts'
import { readText } from '#lib/host/text.ts'
import type { Config, Start } from './config/config.ts'
import { findConfigFile, readStart } from './config/read.ts'
import { readYaml } from './config/yaml.ts'
import { runServer } from './server/host/run.ts'

const CONFIG_BYTES_MAX = 1024 * 1024

/**
 * The server `etcd`: a member of a cluster, or a proxy in front of one.
 *
 * @param args without the name of the program
 * @returns the status of the process: 0 after it was removed from its cluster, 1 after an error, 2 for wrong flags. A
 *   signal ends the process as signals do.
 */
export async function main(args: string[]): Promise<number> {
  const start = await readSettings(args)
  if (start.kind === 'end') {
    process.stdout.write(start.out)
    process.stderr.write(start.err)
    return start.status
  }
  return await runServer(start.config, start.notices)
}

async function readSettings(args: readonly string[]): Promise<Start> {
  const runtime = `node ${process.version}`
  const path = findConfigFile(args, process.env)
  try {
    armFailpoints(process.env)
    if (path === undefined) return readStart(args, process.env, undefined, runtime)
    return readStart(
      args,
      process.env,
      { path, value: await readYaml(await readConfig(path), path) },
      runtime,
    )
  } catch (error) {
    const line = describeFailure(error)
    if (line === undefined) throw error
    return { kind: 'end', status: 1, out: '', err: `error verifying flags, ${line}. See 'etcd --help'.\n` }
  }
}

async function readConfig(path: string): Promise<string> {
  try {
    return await readText(path, { bytesMax: CONFIG_BYTES_MAX })
  } catch (error) {
    if (errorCode(error) !== 'ENOENT') throw error
    throw new UserError(`open ${path}: no such file or directory`)
  }
}

export type { Config }

// Tests run this file directly. In the binary, the entry point calls `main`.
if (import.meta.main) void main(process.argv.slice(2)).then(status => process.exit(status))
