// The cluster's private keys on this computer, and what to do without them.

import { homedir } from 'node:os'
import { join } from 'node:path'
import type { Arch } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { namesIn } from '#lib/host/files.ts'
import type { RoleName } from '../../../update-engine/release/root.ts'
import { isSigned, publishRoots, readReleases } from '../../release/host/folder.ts'
import { beginChain } from '../../release/host/keeper.ts'
import { FOLDERS, KEY_ENDING, Keyring, readRoots } from '../../release/host/keyring.ts'
import type { Passphrases } from '../../release/host/passphrase.ts'
import { nextChain } from '../trust.ts'

/** `KeyFolders` are the folders with root documents: the cluster's, that of the private keys, and that of the releases. */
interface KeyFolders {
  shared: string
  own: string
  releases: string
}

export const ROOT_DAYS = 3650

/** `homeFolders` returns where this user has a cluster's private keys, and its releases. */
export function homeFolders(id: string): { keys: string; path: string } {
  const { XDG_CONFIG_HOME: config, XDG_DATA_HOME: data } = process.env
  const own = `orlop/clusters/${id}`
  return {
    keys: join(config || join(homedir(), '.config'), own),
    path: join(data || join(homedir(), '.local/share'), own),
  }
}

/** `whyNoKeys` returns the error for a computer that lacks the key of one of these roles. It opens none. */
export async function whyNoKeys(
  { shared, own }: KeyFolders,
  roles: readonly RoleName[],
): Promise<UserError | undefined> {
  const hasAny = (await namesIn(join(own, FOLDERS.private))).some(name => name.endsWith(KEY_ENDING))
  const keyring = await Keyring.read(shared, hasAny ? [own] : [])
  // A new cluster gets its keys when they are first needed.
  if (keyring === undefined) return undefined
  const has = (role: RoleName) => [...keyring.root.roles[role].keys.keys()].some(id => keyring.keys.has(id))
  if (roles.every(has)) return undefined
  return new UserError(
    `this computer lacks the cluster's ${roles.includes('root') ? 'root key' : 'signing keys'}`,
    `copy ${own} from a computer that has it, or make new keys with \`orlop cluster rekey\``,
  )
}

/** `openRoles` returns the keyring when the keys of these roles have been opened once. @throws UserError */
export async function openRoles(
  folders: KeyFolders,
  roles: readonly RoleName[],
  passphrases: Passphrases,
): Promise<Keyring> {
  const lack = await whyNoKeys(folders, roles)
  if (lack !== undefined) throw lack
  const keyring = (await Keyring.read(folders.shared, [folders.own]))!
  try {
    for (const role of roles) await keyring.signers(keyring.root.roles[role], `a ${role}`, passphrases)
  } catch (cause) {
    if (!(cause instanceof UserError)) throw cause
    const way = 'if the passphrase is lost, `orlop cluster rekey` makes new keys'
    throw new UserError(cause.message, cause.hint ? `${cause.hint}; ${way}` : way, { cause })
  }
  return keyring
}

/** `revokedReleases` returns the versions of the releases here that no valid key has signed. */
export async function revokedReleases(
  { shared, releases }: KeyFolders,
  arch: Arch | undefined,
): Promise<string[]> {
  const keyring = await Keyring.read(shared)
  if (keyring === undefined) return []
  return (await readReleases(releases, keyring, undefined, arch)).flatMap(({ envelope, release }) =>
    isSigned(envelope, keyring.root.roles.release) ? [] : release.version,
  )
}

/** `makeRootKey` begins a new chain above these versions and all that are here. Former keys and roots stay. */
export async function makeRootKey(
  { shared, own, releases }: KeyFolders,
  versions: readonly number[],
  passphrases: Passphrases,
): Promise<void> {
  const roots = await Promise.all([shared, own, releases].map(one => readRoots(join(one, FOLDERS.root))))
  const version = nextChain([...versions, ...roots.flat().map(({ root }) => root.version)])
  await beginChain(own, await Keyring.read(shared), { version, days: ROOT_DAYS }, passphrases)
  await publishRoots(shared, (await Keyring.read(own))!)
}

/**
 * `adoptFormerRoots` copies the roots that came with the update server's releases into the cluster's folder. A computer
 * that is lost may have replaced keys, and never pushed that. No root of the present chain or a later one is taken.
 */
export async function adoptFormerRoots({ shared, releases }: KeyFolders): Promise<void> {
  const first = (await Keyring.read(shared))?.text.first ?? 1
  const roots = await readRoots(join(releases, FOLDERS.root))
  await publishRoots(shared, { roots: roots.filter(({ root }) => root.version < first) })
}
