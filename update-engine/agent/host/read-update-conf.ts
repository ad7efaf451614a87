import { readSettings, type Settings } from '../update-conf.ts'
import type { Machine } from './machine.ts'

const CONF = ['etc/coreos/update.conf', 'usr/share/coreos/update.conf']

/** The settings of a machine. @throws UserError that names file and key */
export async function settingsOf(machine: Machine): Promise<Settings> {
  const files = CONF.map(async path => ({ path: `/${path}`, text: (await machine.read(path)) ?? '' }))
  return readSettings(await Promise.all(files))
}

/**
 * `mirrorsOf` returns the configured mirrors, else the base URL from the server's offer, else the server itself.
 *
 * @param base the base URL that the server sent with its offer
 */
export function mirrorsOf({ mirrors, server }: Settings, base: string | undefined): string[] {
  if (mirrors.length > 0 || server === undefined) return mirrors
  return [base ?? new URL(server).origin]
}
