import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { isThere, namesIn } from '#lib/host/files.ts'
import {
  ARCH,
  CHANNEL_NAME,
  CHANNEL_TYPE,
  type Channel,
  decodeChannel,
} from '../../../update-engine/release/channel.ts'
import { decodeEnvelope } from '../../../update-engine/release/envelope.ts'
import { channelPath, rootPath } from '../../../update-engine/release/places.ts'
import { CHANGE_TYPE, changesFolder, decodeChange, listedIn, type NamedChange } from '../changes.ts'
import { channelNames, checkArch, checkRoots, isSigned, readReleases, type StoredRelease } from './folder.ts'
import type { Keyring } from './keyring.ts'

/** A document that a channel key has signed. */
interface Signed {
  file: string
  bytes: Uint8Array
  /** The newest root still lists the key. */
  isCurrent: boolean
}

export interface StoredChannel extends Signed {
  channel: Channel
  /** The changes that it lists. */
  listed: string[]
}

export interface StoredChange extends Signed, NamedChange {}

/** The verified documents of one release folder. */
export interface Documents {
  /** The numbers of the roots that it has. */
  roots: Set<number>
  releases: StoredRelease[]
  channels: Map<string, StoredChannel>
  /** The channels whose documents are damaged, or signed by somebody else. */
  invalid: Map<string, UserError>
  changes: StoredChange[]
  /** One line for each change or release that is invalid. */
  ignored: string[]
}

/**
 * Reads and verifies all documents of a folder, which may be missing.
 *
 * @param isPublished an invalid release is ignored too, so that it cannot make the channels expire
 * @throws UserError when the folder is of other keys
 */
export async function readDocuments(
  folder: string,
  keyring: Keyring,
  isPublished = false,
  arch: string = ARCH,
): Promise<Documents> {
  await checkRoots(folder, keyring)
  const ignored: string[] = []
  const found: Documents = {
    roots: new Set(),
    releases: await readReleases(
      folder,
      keyring,
      isPublished ? error => ignored.push(error.message) : undefined,
      arch,
    ),
    channels: new Map(),
    invalid: new Map(),
    changes: [],
    ignored,
  }
  for (const { root } of keyring.roots)
    if (await isThere(join(folder, rootPath(root.version)))) found.roots.add(root.version)
  for (const name of await channelNames(folder, arch)) {
    try {
      const { payload, ...signed } = await readSigned(
        join(folder, channelPath(name, arch)),
        CHANNEL_TYPE,
        keyring,
      )
      const channel = decodeChannel(payload, signed.file)
      if (channel.channel !== name)
        throw new UserError(`${signed.file} belongs to channel ${channel.channel}`)
      checkArch(signed.file, channel, arch)
      found.channels.set(name, { ...signed, channel, listed: listedIn(payload, signed.file) })
    } catch (error) {
      if (!(error instanceof UserError)) throw error
      found.invalid.set(name, error)
    }
  }
  for (const file of await changeFiles(folder, arch)) {
    try {
      const { payload, ...signed } = await readSigned(file, CHANGE_TYPE, keyring)
      const named = decodeChange(payload, file)
      checkArch(file, named.change, arch)
      found.changes.push({ ...signed, ...named })
    } catch (error) {
      if (!(error instanceof UserError)) throw error
      found.ignored.push(error.message)
    }
  }
  return found
}

/** Returns the path of a change in a release folder. */
export function changePath({ id, change }: NamedChange): string {
  return `${changesFolder(change.arch)}/${change.channel}/${id}.json`
}

async function changeFiles(folder: string, arch: string): Promise<string[]> {
  const above = join(folder, changesFolder(arch))
  const files: string[] = []
  for (const name of (await namesIn(above)).filter(one => CHANNEL_NAME.test(one)))
    for (const file of await namesIn(join(above, name)))
      if (/^\d.*\.json$/.test(file)) files.push(join(above, name, file))
  return files
}

async function readSigned(
  file: string,
  type: string,
  keyring: Keyring,
): Promise<Signed & { payload: Uint8Array }> {
  const bytes = await readFile(file)
  const envelope = decodeEnvelope(bytes, file)
  const isCurrent = isSigned(envelope, keyring.root.roles.channel)
  const isOwn = isCurrent || keyring.roots.some(({ root }) => isSigned(envelope, root.roles.channel))
  if (envelope.payloadType !== type || !isOwn)
    throw new UserError(`${file} is not signed by any of your channel keys`)
  return { file, bytes, isCurrent, payload: envelope.payload }
}
