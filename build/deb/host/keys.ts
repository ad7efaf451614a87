import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { Key } from 'openpgp'
import { UserError } from '#lib/errors.ts'
import { namesIn, ownFolder, readData } from '../../host/data.ts'
import type { Archive } from '../mirrors.ts'
import { parseRequest } from '../request.ts'
import { readTrustedKeys } from './release.ts'

export const REQUEST = 'image/packages.json'
const KEYS = 'image/keys'

/** Reads the keys of one folder, by default those that may sign package indexes. Folders below it do not count. */
export async function readKeyFolder(root: string, folder: string = KEYS): Promise<Key[]> {
  const names = (await readdir(join(root, folder))).filter(name => name.endsWith('.asc')).sort()
  if (names.length === 0)
    throw new UserError(`${folder} holds no keys (*.asc)`, 'restore it from the repository')
  const files = names.map(async name => ({
    name: `${folder}/${name}`,
    text: await readData(root, `${folder}/${name}`),
  }))
  return await readTrustedKeys(await Promise.all(files))
}

/** `readOwnKeys` reads the keys that the user's own folder adds to those of `path` in the root. */
export async function readOwnKeys(root: string, path: string, own: string = ownFolder(root)): Promise<Key[]> {
  const hasKeys = own !== root && (await namesIn(join(own, path))).some(name => name.endsWith('.asc'))
  return hasKeys ? await readKeyFolder(own, path) : []
}

/** The keys, and the suite by which each archive is recognised: its first one in the list of packages. */
export async function readArchiveTrust(
  root: string,
): Promise<{ keys: Key[]; suites: Record<Archive, string> }> {
  const { suites } = parseRequest(await readData(root, REQUEST), REQUEST)
  const first = (archive: Archive): string | undefined =>
    suites.find(suite => suite.archive === archive)?.name
  const main = first('main') ?? suites[0]!.name
  return {
    keys: await readKeyFolder(root),
    suites: { main, security: first('security') ?? `${main}-security` },
  }
}
