// The settings of the original etcd 3.5, read from its own program. No call here lets it start.

import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const MISMATCH = /cannot unmarshal array into Go struct field (?:\S*\.)?([\w-]+) of type ([\w.]+)/
/** No field of the original takes this value. */
const UNFIT = [[]]

/** `outputOf` runs the original to its end. */
export function outputOf(server: string, args: readonly string[]): string {
  const { stdout, stderr } = spawnSync(server, args, { encoding: 'utf8', env: {} })
  return stdout + stderr
}

/** `helpFlags` returns the names of the flags in the original's help. */
export function helpFlags(server: string): string[] {
  return [...outputOf(server, ['--help']).matchAll(/^ +--([\w-]+)/gm)].map(([, name]) => name!)
}

/**
 * `fileKeys` returns the keys of the configuration file with their types in Go; a nested one as `part.key`.
 *
 * The candidates are all JSON tags in the program. Each gets a value that fits no field. The original ignores those that
 * are not keys, and names the first one that is.
 */
export function fileKeys(server: string, folder: string): Map<string, string> {
  const script = readFileSync(server, 'latin1')
  // The locked program is started by a script, beside the files of its package.
  const program = script.startsWith('#!')
    ? readFileSync(join(server, '../../usr/bin/etcd'), 'latin1')
    : script
  const tags = [...program.matchAll(/json:"([a-z][a-z\d-]*)[",]/g)].map(([, tag]) => tag!)
  const keys = new Map<string, string>()
  const probe = (part?: string): void => {
    const left = new Map<string, unknown>(tags.map(tag => [tag, UNFIT]))
    for (;;) {
      const values = Object.fromEntries(left)
      const file = join(folder, 'probe.yml')
      // The heartbeat is invalid in any case, so that the original ends once all types fit.
      writeFileSync(
        file,
        JSON.stringify({ 'heartbeat-interval': 0, ...(part ? { [part]: values } : values) }),
      )
      const [, key, type] = MISMATCH.exec(outputOf(server, ['--config-file', file])) ?? []
      if (key === undefined || !left.delete(key)) return
      if (/securityConfig|SocketOpts/.test(type!)) probe(key)
      else keys.set(part ? `${part}.${key}` : key, type!)
    }
  }
  probe()
  return keys
}
