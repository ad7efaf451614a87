import { createHash } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { describeFailure, errorCode, UserError } from '#lib/errors.ts'
import { readBounded } from '#lib/host/text.ts'
import type { OmahaPackage } from '../../omaha/answer.ts'
import { ARCH, CHANNEL_TYPE, type Channel, decodeChannel } from '../../release/channel.ts'
import { decodeEnvelope } from '../../release/envelope.ts'
import { RELEASE_FILE, releaseFolder, rootPath } from '../../release/places.ts'
import { decodeRelease, RELEASE_TYPE } from '../../release/release.ts'
import { decodeRoot, ROOT_TYPE } from '../../release/root.ts'
import { compareVersions, VERSION } from '../../release/version.ts'
import { listChannels, type Stock } from '../channels.ts'
import type { Product } from '../rollout/product.ts'
import { namesIn, readFlatcar } from './flatcar.ts'

export interface Offerable {
  version: string
  /** Relative to the URL of the server, with a trailing slash. */
  path: string
  packages: OmahaPackage[]
  notes?: string
  created?: string
}

/** Releases of all folders, and what their channels say. */
export interface Catalog extends Stock {
  /** By system and rising version. */
  releases: Readonly<Record<Product, ReadonlyMap<string, Offerable>>>
  /** For each release, the lowest version that may update to it. */
  floors: ReadonlyMap<string, string | undefined>
  /** Lines for the log: the problems, and the documents that expire soon. */
  warnings: string[]
}

/** The catalog of folders that were not read yet. */
export function emptyCatalog(folders: readonly string[]): Catalog {
  const releases = { orlop: new Map(), flatcar: new Map() }
  return {
    folders,
    releases,
    channels: new Map(),
    root: undefined,
    floors: new Map(),
    problems: [],
    warnings: [],
  }
}

/**
 * The offer of a version. A server without folders names no files: Orlop's machines need none, because they read the
 * signed documents at their mirror.
 */
export function offerableOf(catalog: Catalog, product: Product, version: string): Offerable | undefined {
  const known = catalog.releases[product].get(version)
  if (known !== undefined || product !== 'orlop' || catalog.folders?.length !== 0) return known
  return { version, path: `${releaseFolder(version)}/`, packages: [] }
}

/**
 * Reads the releases in the folders without verifying signatures. Machines verify them, so even a compromised server
 * could not make them install anything else. A file that several folders have comes from the first, as it is served.
 */
export async function readCatalog(folders: readonly string[], now: number): Promise<Catalog> {
  const problems: string[] = []
  const orlop = new Map<string, Offerable>()
  const flatcar = new Map<string, Offerable>()
  const channels = new Map<string, Channel>()
  let root: Catalog['root']
  for (const folder of folders) {
    const found = await attempt(problems, () => readFolder(folder, problems))
    if (found === undefined) continue
    for (const release of found.orlop) if (!orlop.has(release.version)) orlop.set(release.version, release)
    for (const release of found.flatcar)
      if (!flatcar.has(release.version)) flatcar.set(release.version, release)
    for (const channel of found.channels)
      if (!channels.has(channel.channel)) channels.set(channel.channel, channel)
    if ((found.root?.version ?? 0) > (root?.version ?? 0)) root = found.root
  }
  const floors = new Map<string, string | undefined>([...orlop.keys()].map(version => [version, undefined]))
  for (const { releases } of channels.values())
    for (const { version, from } of releases) if (from !== undefined) floors.set(version, from)
  const releases = { orlop: byVersion(orlop), flatcar: byVersion(flatcar) }
  const stock = { folders, releases, channels, root, problems }
  const listed = listChannels(stock, now)
  const expiries = [...listed.channels, listed.root].flatMap(expiry => expiry?.warning ?? [])
  return { ...stock, floors, warnings: [...problems, ...expiries] }
}

async function readFolder(folder: string, problems: string[]) {
  if (!existsSync(folder))
    throw new UserError(`--release ${folder} does not exist`, 'it is read as soon as it does')
  const orlop: Offerable[] = []
  for (const version of await namesIn(join(folder, 'release', ARCH))) {
    if (!VERSION.test(version)) continue
    const release = await attempt(problems, () => readOfferable(folder, version, problems))
    if (release !== undefined) orlop.push(release)
  }
  const channels: Channel[] = []
  for (const name of await namesIn(join(folder, 'channel', ARCH))) {
    if (!name.endsWith('.json') || name.startsWith('.')) continue
    const channel = await attempt(problems, () => readChannel(join(folder, 'channel', ARCH), name))
    if (channel !== undefined) channels.push(channel)
  }
  const flatcar = await readFlatcar(folder, problem => problems.push(problem))
  if (orlop.length + channels.length + flatcar.length === 0)
    problems.push(`--release ${folder} has no releases; name the folder that has release/ and channel/ in it`)
  return { orlop, flatcar, channels, root: await attempt(problems, () => readRoot(folder)) }
}

/** One invalid or unreadable file must not hide the others. */
async function attempt<T>(problems: string[], read: () => T | Promise<T>): Promise<T | undefined> {
  try {
    return await read()
  } catch (error) {
    const line = describeFailure(error)
    if (line === undefined) throw error
    problems.push(line)
    return undefined
  }
}

function byVersion(releases: ReadonlyMap<string, Offerable>): Map<string, Offerable> {
  return new Map([...releases].toSorted(([a], [b]) => compareVersions(a, b)))
}

async function readOfferable(
  folder: string,
  version: string,
  problems: string[],
): Promise<Offerable | undefined> {
  const path = releaseFolder(version)
  const file = join(folder, path, RELEASE_FILE)
  let bytes: Buffer
  try {
    bytes = await readBounded(file)
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return undefined // It is being copied there.
    throw error
  }
  const hash = (kind: string): string => createHash(kind).update(bytes).digest('base64')
  const document = { name: RELEASE_FILE, size: bytes.length, hash: hash('sha1'), sha256: hash('sha256') }
  const offerable = { version, path: `${path}/`, packages: [document] }
  // A release that is newer than this server may be unreadable here, and still suit the machines.
  const release = await attempt(problems, () => decodeRelease(payloadOf(bytes, RELEASE_TYPE, file), file))
  return release === undefined ? offerable : { ...offerable, notes: release.notes, created: release.created }
}

async function readChannel(folder: string, name: string): Promise<Channel> {
  const file = join(folder, name)
  const channel = decodeChannel(payloadOf(await readBounded(file), CHANNEL_TYPE, file), file)
  if (name === `${channel.channel}.json`) return channel
  throw new UserError(
    `${file} is signed as channel ${channel.channel}, and is ignored`,
    'make a channel with orlop channel, not by copying another one',
  )
}

async function readRoot(folder: string): Promise<Catalog['root']> {
  const numbers = (await namesIn(join(folder, 'root'))).flatMap(
    name => /^([1-9]\d{0,8})\.json$/.exec(name)?.[1] ?? [],
  )
  if (numbers.length === 0) return undefined
  const file = join(folder, rootPath(Math.max(...numbers.map(Number))))
  const { version, expires } = decodeRoot(payloadOf(await readBounded(file), ROOT_TYPE, file), file)
  return { version, expires }
}

function payloadOf(bytes: Uint8Array, type: string, file: string): Uint8Array {
  const { payloadType, payload } = decodeEnvelope(bytes, file)
  if (payloadType !== type) throw new UserError(`${file} is of type ${payloadType}, not ${type}`)
  return payload
}
