import { loadConf } from '#lib/update-conf/host/file.ts'
import { LOCKSMITH_KEYS } from '#lib/update-conf/keys.ts'
import { readConf } from '#lib/update-conf/read.ts'
import type { Environment } from '../core/locksmith-flags.ts'

/**
 * Adds locksmithd's settings from update.conf files, of which the first wins, to an environment.
 *
 * The unit also names the files in `EnvironmentFile=`, so that drop-ins can override them. But systemd misreads
 * comments after a value, UTF-16 and more. Its value is kept only where the line is plain enough to be read alike.
 */
export async function withUpdateConf(
  env: Environment,
  paths: readonly string[],
  warn: (line: string) => void,
): Promise<Environment> {
  const files = (await Promise.all(paths.map(path => loadConf(path)))).filter(file => file !== undefined)
  const { entries, warnings } = readConf(files)
  for (const warning of warnings) warn(warning)
  const merged = { ...env }
  for (const key of LOCKSMITH_KEYS) {
    const entry = entries.get(key)
    if (entry === undefined) continue
    const { bytes, warnings = [] } = files.find(({ path }) => path === entry.path)!
    const line = bytes.toString('utf8').split(/\r?\n/)[entry.line - 1]
    const isPlain =
      warnings.length === 0 && ['', '"', "'"].some(mark => line === `${key}=${mark}${entry.value}${mark}`)
    if (!isPlain || env[key] === undefined) merged[key] = entry.value
  }
  return merged
}
