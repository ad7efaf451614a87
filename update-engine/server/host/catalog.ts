import { createHash } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { errorCode, UserError } from '#lib/errors.ts'
import type { OmahaPackage } from '../../omaha/answer.ts'
import { ARCH, CHANNEL_TYPE, decodeChannel } from '../../release/channel.ts'
import { decodeEnvelope } from '../../release/envelope.ts'
import { RELEASE_FILE, releaseFolder } from '../../release/places.ts'
import { compareVersions, VERSION } from '../../release/version.ts'
import type { Product } from '../rollout/product.ts'
import { namesIn, readFlatcar } from './flatcar.ts'

/** A release that can be offered. */
export interface Offerable {
  version: string
  /** Below the base of the server, with a slash at its end. */
  path: string
  packages: OmahaPackage[]
}

/** Releases of all folders, and what their channels say. */
export interface Catalog {
  /** By system and rising version. */
  releases: Readonly<Record<Product, ReadonlyMap<string, Offerable>>>
  /** The lowest version that may take each. */
  floors: ReadonlyMap<string, string | undefined>
  /** Warnings for the operator about documents that cannot be read, or that expire soon. */
  warnings: string[]
}

const DAY_MS = 86_400_000
/** A channel is re-signed daily, and machines accept it for seven days. */
const WARN_MS = 3 * DAY_MS

/**
 * Reads the releases in the folders without verifying signatures. Machines verify them, so even a compromised server
 * could not make them install anything else.
 */
export async function readCatalog(folders: readonly string[], now: number): Promise<Catalog> {
  const releases = new Map<string, Offerable>()
  const flatcar = new Map<string, Offerable>()
  const floors = new Map<string, string | undefined>()
  const warnings: string[] = []
  for (const folder of folders) {
    for (const version of await namesIn(join(folder, 'release', ARCH))) {
      const release = VERSION.test(version) ? await readOfferable(folder, version) : undefined
      if (release === undefined) continue
      releases.set(version, release)
      floors.set(version, floors.get(version))
    }
    for (const payload of await readFlatcar(folder)) flatcar.set(payload.version, payload)
    for (const name of await namesIn(join(folder, 'channel', ARCH)))
      if (name.endsWith('.json')) await readFloors(join(folder, 'channel', ARCH, name), floors, warnings, now)
  }
  return { releases: { orlop: byVersion(releases), flatcar: byVersion(flatcar) }, floors, warnings }
}

function byVersion(releases: ReadonlyMap<string, Offerable>): Map<string, Offerable> {
  return new Map([...releases].toSorted(([a], [b]) => compareVersions(a, b)))
}

async function readOfferable(folder: string, version: string): Promise<Offerable | undefined> {
  const path = releaseFolder(version)
  let bytes: Buffer
  try {
    bytes = await readFile(join(folder, path, RELEASE_FILE))
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return undefined // It is being copied there.
    throw error
  }
  const hash = (kind: string): string => createHash(kind).update(bytes).digest('base64')
  const document = { name: RELEASE_FILE, size: bytes.length, hash: hash('sha1'), sha256: hash('sha256') }
  return { version, path: `${path}/`, packages: [document] }
}

async function readFloors(
  file: string,
  floors: Map<string, string | undefined>,
  warnings: string[],
  now: number,
): Promise<void> {
  try {
    const envelope = decodeEnvelope(await readFile(file), file)
    if (envelope.payloadType !== CHANNEL_TYPE) throw new UserError(`${file} is no channel document`)
    const { releases, expires, channel } = decodeChannel(envelope.payload, file)
    for (const { version, from } of releases) if (from !== undefined) floors.set(version, from)
    const left = Date.parse(expires) - now
    if (left < WARN_MS)
      warnings.push(
        `channel ${channel} ${left < 0 ? 'has expired: machines take no update' : `expires ${expires.slice(0, 16)}`}; sign it anew by orlop channel ${channel}`,
      )
  } catch (error) {
    if (!(error instanceof UserError)) throw error
    warnings.push(error.message)
  }
}
