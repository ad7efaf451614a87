// The first file of an archive says which data follows (docs/apps-data.md, "The archive").

import { UserError } from '../../errors.ts'
import { dataFolder, isAppName } from '../names.ts'
import { keyOf, type Revision } from '../revision.ts'

export const MANIFEST_NAME = 'orlop-export.json'
/** The last file. An archive without it was cut off. */
export const TRAILER_NAME = 'orlop-export.end'
export const ARCHIVE_FORMAT = 1
const KEYS_MAX = 10_000
const VOLUME = /^volume ([A-Za-z0-9][\w.-]*)$/

export interface Manifest {
  format: number
  app: string
  /** The `keyOf` of each datum. None lies within another. */
  data: string[]
}

/** `parseManifest` checks a manifest that came from a file or a client. @throws UserError */
export function parseManifest(value: unknown): Manifest {
  const { format, app, data } = (value ?? {}) as Partial<Manifest>
  if (typeof format === 'number' && format > ARCHIVE_FORMAT)
    throw new UserError(`the archive has format ${format}`, 'restore it with a newer release')
  const isValid = Array.isArray(data) && data.length <= KEYS_MAX && data.every(isKey)
  if (format !== ARCHIVE_FORMAT || typeof app !== 'string' || !isAppName(app) || !isValid)
    throw new UserError(
      `the archive has an invalid ${MANIFEST_NAME}`,
      'make it with fleetctl export APP FILE',
    )
  return { format, app, data: outermost(data) }
}

/** `volumeOf` returns the name in the key of a volume, and undefined for a path. */
export function volumeOf(key: string): string | undefined {
  return VOLUME.exec(key)?.[1]
}

/** `placeOf` returns where a datum lies in an archive. */
export function placeOf(key: string): string {
  const volume = volumeOf(key)
  return volume === undefined ? `paths${key}` : `volumes/${volume}`
}

/** `isWithin` tells whether a path is a folder or lies below it. */
export function isWithin(path: string, folder: string): boolean {
  return path === folder || path.startsWith(`${folder}/`)
}

/** `isPlainPath` accepts a relative path without `.`, `..` and empty parts. */
export function isPlainPath(path: string): boolean {
  return path.split('/').every(part => part !== '' && part !== '.' && part !== '..' && !part.includes('\0'))
}

/** `outermost` leaves out the keys that lie within another, because that one's folder holds them. */
export function outermost(keys: readonly string[]): string[] {
  const all = new Set(keys)
  const hasParent = (key: string): boolean =>
    [...key.matchAll(/(?!^)\//g)].some(({ index }) => all.has(key.slice(0, index)))
  return [...all].filter(key => !hasParent(key))
}

/**
 * `destinations` maps the archive's keys to the app's, which may have another name. An archive can write only to the
 * revision's own data and to the app's folder.
 */
export function destinations(manifest: Manifest, revision: Revision): Map<string, string> {
  const named = new Set(revision.data.map(keyOf))
  const [old, own] = [`${dataFolder(manifest.app)}/`, `${dataFolder(revision.app)}/`]
  const renamed = (key: string): string =>
    key.startsWith(old)
      ? own + key.slice(old.length)
      : key.replace(`volume ${manifest.app}_`, `volume ${revision.app}_`)
  const found = manifest.data.map(key => {
    const candidates = [renamed(key), key]
    return [key, candidates.find(to => named.has(to) || to.startsWith(own))] as const
  })
  return new Map(found.flatMap(([from, to]) => (to === undefined ? [] : [[from, to]])))
}

/** `matchArchive` says where an archive and a revision differ. */
export function matchArchive(
  manifest: Manifest,
  revision: Revision,
): { refusals: string[]; notes: string[] } {
  const places = destinations(manifest, revision)
  const restored = [...places.values()]
  const unfilled = revision.data
    .map(keyOf)
    .filter(key => !restored.some(other => isWithin(key, other) || isWithin(other, key)))
  if (unfilled.length === revision.data.length) {
    const has = manifest.data.join(', ') || 'nothing'
    return {
      refusals: [`--restore: the archive has none of this app's data, but ${has}. Use its Compose file`],
      notes: [],
    }
  }
  const notes = [
    ...manifest.data
      .filter(key => !places.has(key))
      .map(key => `${key} of the archive is not restored: no service mounts it`),
    ...unfilled.map(key => `${key} is not in the archive`),
  ]
  return { refusals: [], notes }
}

function isKey(key: unknown): boolean {
  return typeof key === 'string' && (VOLUME.test(key) || (key.startsWith('/') && isPlainPath(key.slice(1))))
}
