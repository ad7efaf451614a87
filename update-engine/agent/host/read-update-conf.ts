import { describeFailure } from '#lib/errors.ts'
import { loadConf } from '#lib/update-conf/host/file.ts'
import { UPDATE_CONF, UPDATE_DEFAULTS } from '#lib/update-conf/keys.ts'
import { type ConfFile, readConf } from '#lib/update-conf/read.ts'
import { readSettings, type Settings } from '../update-conf.ts'
import type { Machine } from './machine.ts'

/** The settings of a machine. @throws UserError that names file and key */
export async function settingsOf(machine: Machine): Promise<Settings> {
  return readSettings(await filesOf(machine))
}

/** Names the lines of a machine's update.conf that are invalid, ignored or doubtful. */
export async function warningsOf(machine: Machine): Promise<string[]> {
  try {
    return readConf(await filesOf(machine)).warnings
  } catch (error) {
    const line = describeFailure(error)
    if (line === undefined) throw error
    return [line]
  }
}

async function filesOf(machine: Machine): Promise<ConfFile[]> {
  const files = [UPDATE_CONF, UPDATE_DEFAULTS].map(path => loadConf(machine.path(path), path))
  return (await Promise.all(files)).filter(file => file !== undefined)
}

/**
 * `mirrorsOf` returns the configured mirrors, else the base URL from the server's offer, else the server itself.
 *
 * @param base the base URL that the server sent with its offer
 */
export function mirrorsOf({ mirrors, server }: Settings, base: string | undefined): string[] {
  if (mirrors.length > 0 || server === undefined) return mirrors
  // Behind a reverse proxy, the server's own path follows a prefix.
  const { origin, pathname } = new URL(server)
  return [base ?? origin + (/^(.*)\/v1\/update(\/[^/]*)?\/?$/.exec(pathname)?.[1] ?? '')]
}
