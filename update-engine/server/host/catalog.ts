import { createHash } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { ARCHS, type Arch, DEFAULT_ARCH } from '#lib/architecture.ts'
import { describeFailure, errorCode, UserError } from '#lib/errors.ts'
import { readBounded } from '#lib/host/text.ts'
import type { OmahaPackage } from '../../omaha/answer.ts'
import { CHANNEL_TYPE, type Channel, decodeChannel } from '../../release/channel.ts'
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
  parts?: ReadonlyMap<Arch, Part>
  /** For each release, the lowest version that may update to it. */
  floors: ReadonlyMap<string, string | undefined>
  /** Lines for the log: the problems, and the documents that expire soon. */
  warnings: string[]
}

/** The releases and channels of one architecture, from all folders. */
export type Part = Omit<Catalog, 'floors' | 'warnings'>

/** The part of a catalog that the machines of an architecture are served from. */
export function partOf(catalog: Catalog, arch: Arch): Part {
  const own = catalog.parts?.get(arch)
  if (own !== undefined) return own
  return arch === DEFAULT_ARCH ? catalog : { ...emptyCatalog(catalog.folders), arch }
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
export function offerableOf(catalog: Part, product: Product, version: string): Offerable | undefined {
  const known = catalog.releases[product].get(version)
  if (known !== undefined || product !== 'orlop' || catalog.folders?.length !== 0) return known
  return { version, path: `${releaseFolder(version, catalog.arch)}/`, packages: [] }
}

/**
 * Reads the releases in the folders without verifying signatures. Machines verify them, so even a compromised server
 * could not make them install anything else. A file that several folders have comes from the first, as it is served.
 */
export async function readCatalog(folders: readonly string[], now: number): Promise<Catalog> {
  const problems: string[] = []
  const found: Found[] = []
  let root: Catalog['root']
  for (const folder of folders) {
    const read = await attempt(problems, () => readFolder(folder, problems))
    found.push(...(read?.found ?? []))
    if ((read?.root?.version ?? 0) > (root?.version ?? 0)) root = read?.root
  }
  const common = { folders, root, problems }
  const parts = new Map(
    ARCHS.map(arch => [arch, { ...common, arch, ...unite(found.filter(one => one.arch === arch)) }]),
  )
  const all = [...parts.values()].flatMap(({ channels }) => [...channels.values()])
  // Of channels with one name, the page shows the one that expires first.
  const channels = firstOf(
    all.toSorted((a, b) => Date.parse(a.expires) - Date.parse(b.expires)),
    one => one.channel,
  )
  const { releases } = unite(found)
  const floors = new Map<string, string | undefined>(
    [...releases.orlop.keys()].map(version => [version, undefined]),
  )
  for (const { version, from } of all.flatMap(channel => channel.releases))
    if (from !== undefined) floors.set(version, from)
  const isMixed = found.some(one => one.arch !== DEFAULT_ARCH)
  const stock = {
    ...common,
    releases,
    ...(isMixed ? { channels, parts } : { channels: unite(found).channels }),
  }
  const listed = listChannels(stock, now)
  const expiries = [...listed.channels, listed.root].flatMap(expiry => expiry?.warning ?? [])
  return { ...stock, floors, warnings: [...problems, ...expiries] }
}

/** The releases and channels of one architecture in one folder. */
interface Found extends Record<Product, Offerable[]> {
  arch: Arch
  channels: Channel[]
}

function unite(found: readonly Found[]): Pick<Catalog, 'releases' | 'channels'> {
  const releasesOf = (product: Product) =>
    byVersion(
      firstOf(
        found.flatMap(one => one[product]),
        one => one.version,
      ),
    )
  return {
    releases: { orlop: releasesOf('orlop'), flatcar: releasesOf('flatcar') },
    channels: firstOf(
      found.flatMap(one => one.channels),
      one => one.channel,
    ),
  }
}

function firstOf<T>(items: readonly T[], keyOf: (item: T) => string): Map<string, T> {
  return new Map([...Map.groupBy(items, keyOf)].map(([key, [first]]) => [key, first!]))
}

async function readFolder(folder: string, problems: string[]) {
  if (!existsSync(folder))
    throw new UserError(`--release ${folder} does not exist`, 'it is read as soon as it does')
  const found: Found[] = []
  for (const arch of ARCHS) {
    const one = await readArch(folder, arch, problems)
    if (one.orlop.length + one.channels.length + one.flatcar.length > 0) found.push(one)
  }
  if (found.length === 0)
    problems.push(`--release ${folder} has no releases; name the folder that has release/ and channel/ in it`)
  return { found, root: await attempt(problems, () => readRoot(folder)) }
}

async function readArch(folder: string, arch: Arch, problems: string[]): Promise<Found> {
  const orlop: Offerable[] = []
  for (const version of await namesIn(join(folder, 'release', arch))) {
    if (!VERSION.test(version)) continue
    const release = await attempt(problems, () => readOfferable(folder, version, arch, problems))
    if (release !== undefined) orlop.push(release)
  }
  const channels: Channel[] = []
  for (const name of await namesIn(join(folder, 'channel', arch))) {
    if (!name.endsWith('.json') || name.startsWith('.')) continue
    const channel = await attempt(problems, () => readChannel(join(folder, 'channel', arch), name, arch))
    if (channel !== undefined) channels.push(channel)
  }
  return {
    arch,
    orlop,
    channels,
    flatcar: await readFlatcar(folder, problem => problems.push(problem), arch),
  }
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
  arch: Arch,
  problems: string[],
): Promise<Offerable | undefined> {
  const path = releaseFolder(version, arch)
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
  if (release !== undefined) checkArch(file, release.arch, arch)
  return release === undefined ? offerable : { ...offerable, notes: release.notes, created: release.created }
}

async function readChannel(folder: string, name: string, arch: Arch): Promise<Channel> {
  const file = join(folder, name)
  const channel = decodeChannel(payloadOf(await readBounded(file), CHANNEL_TYPE, file), file)
  checkArch(file, channel.arch, arch)
  if (name === `${channel.channel}.json`) return channel
  throw new UserError(
    `${file} is signed as channel ${channel.channel}, and is ignored`,
    'make a channel with orlop channel, not by copying another one',
  )
}

function checkArch(file: string, signed: string, arch: Arch): void {
  if (signed !== arch)
    throw new UserError(`${file} is for ${signed}, and is ignored`, `release with --arch ${arch}`)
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
