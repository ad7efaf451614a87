import { createHash } from 'node:crypto'
import { mkdir, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { isThere, namesIn, readIfThere, unlessAbsent } from '#lib/host/files.ts'
import {
  ARCH,
  CHANNEL_NAME,
  CHANNEL_TYPE,
  type Channel,
  decodeChannel,
} from '../../../update-engine/release/channel.ts'
import {
  countSigners,
  decodeEnvelope,
  type Envelope,
  encodeEnvelope,
  type Role,
} from '../../../update-engine/release/envelope.ts'
import { channelPath, RELEASE_FILE, releaseFolder, rootPath } from '../../../update-engine/release/places.ts'
import { decodeRelease, RELEASE_TYPE, type Release } from '../../../update-engine/release/release.ts'
import { compareVersions, VERSION } from '../../../update-engine/release/version.ts'
import type { Keyring } from './keyring.ts'

export interface StoredRelease {
  release: Release
  envelope: Envelope
  /** The document's hash, by which channels refer to it. */
  sha256: string
  file: string
}

/**
 * The releases in a folder, by rising version.
 *
 * @param onInvalid receives the error for a document that is damaged or that no key of the operator ever signed, which is
 * then left out; by default the error is thrown
 */
export async function readReleases(
  out: string,
  keyring: Keyring,
  onInvalid?: (error: UserError) => void,
  arch: string = ARCH,
): Promise<StoredRelease[]> {
  const above = dirname(join(out, releaseFolder('0.0.0', arch)))
  const versions = (await namesIn(above)).filter(name => VERSION.test(name)).sort(compareVersions)
  const found: StoredRelease[] = []
  for (const version of versions) {
    const file = join(out, releaseFolder(version, arch), RELEASE_FILE)
    const bytes = await readIfThere(file)
    try {
      if (bytes !== undefined) found.push(openRelease(bytes, file, { version, arch }, keyring))
    } catch (error) {
      if (!(error instanceof UserError) || onInvalid === undefined) throw error
      onInvalid(error)
    }
  }
  return found
}

function openRelease(
  bytes: Uint8Array,
  file: string,
  { version, arch }: Pick<Release, 'version' | 'arch'>,
  keyring: Keyring,
): StoredRelease {
  const envelope = decodeEnvelope(bytes, file)
  if (envelope.payloadType !== RELEASE_TYPE) throw new UserError(`${file} is not a release document`)
  if (!keyring.roots.some(({ root }) => isSigned(envelope, root.roles.release)))
    throw new UserError(`${file} is not signed by any of your release keys`, 'name another folder with --out')
  const release = decodeRelease(envelope.payload, file)
  if (release.version !== version) throw new UserError(`${file} is the document of ${release.version}`)
  checkArch(file, release, arch)
  return { release, envelope, file, sha256: sha256Of(envelope.payload) }
}

/** @throws UserError when a document lies among those of another architecture */
export function checkArch(file: string, { arch = ARCH }: { arch?: string }, wanted: string): void {
  if (arch !== wanted) throw new UserError(`${file} is for ${arch}, not for ${wanted}`, 'move it back')
}

/** The document of a channel that was published last, signed by a channel key that was valid at the time. */
export async function readChannel(
  out: string,
  name: string,
  keyring: Keyring,
  arch?: string,
): Promise<Channel | undefined> {
  const file = join(out, channelPath(checkChannelName(name), arch))
  const bytes = await readIfThere(file)
  if (bytes === undefined) return undefined
  const envelope = decodeEnvelope(bytes, file)
  if (
    envelope.payloadType !== CHANNEL_TYPE ||
    !keyring.roots.some(({ root }) => isSigned(envelope, root.roles.channel))
  )
    throw new UserError(`${file} is not signed by any of your channel keys`, 'name another folder with --out')
  return decodeChannel(envelope.payload, file)
}

/** The channels in a folder. */
export async function channelNames(out: string, arch?: string): Promise<string[]> {
  const files = await namesIn(dirname(join(out, channelPath('x', arch))))
  return files
    .filter(file => file.endsWith('.json'))
    .map(file => file.slice(0, -'.json'.length))
    .filter(name => CHANNEL_NAME.test(name))
    .sort()
}

/** Validates a channel name. */
export function checkChannelName(name: string): string {
  if (CHANNEL_NAME.test(name)) return name
  throw new UserError(`invalid channel name '${name}'`, 'use letters, digits, dots and dashes')
}

/**
 * Finds out whether a folder belongs to these keys: machines follow the roots in it one after the other.
 *
 * @throws UserError when it has the roots of somebody else
 */
export async function checkRoots(out: string, keyring: Keyring): Promise<void> {
  // Below a file every document is absent, and only the first write, after the build, would fail.
  if ((await unlessAbsent(stat(out)))?.isDirectory() === false)
    throw new UserError(`${out} is not a folder`, 'name another one with --out')
  for (const { root, bytes } of keyring.roots) {
    const file = join(out, rootPath(root.version))
    const there = await readIfThere(file)
    if (there !== undefined && !there.equals(bytes))
      throw new UserError(
        `${file} is not the one in ${keyring.folder}: the folder was made with other keys`,
        'name another folder with --out, or other keys with --keys',
      )
  }
}

/** Puts the roots into the folder that it lacks, the oldest first. */
export async function publishRoots(out: string, keyring: Pick<Keyring, 'roots'>): Promise<void> {
  for (const { root, bytes } of keyring.roots) {
    const file = join(out, rootPath(root.version))
    if (!(await isThere(file))) await publish(file, bytes)
  }
}

/** Replaces a document of the folder, whole. */
export async function publish(file: string, content: Envelope | Uint8Array): Promise<void> {
  await mkdir(dirname(file), { recursive: true })
  await replaceFile(file, content instanceof Uint8Array ? content : encodeEnvelope(content))
}

/** `isSigned` tells whether enough keys of a role have signed. */
export function isSigned(envelope: Envelope, role: Role): boolean {
  return countSigners(envelope, role) >= role.threshold
}

function sha256Of(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('hex')
}
