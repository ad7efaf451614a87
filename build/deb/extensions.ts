import { createHash } from 'node:crypto'
import { UserError } from '#lib/errors.ts'
import type { PackageIndex } from './index.ts'
import { type Lock, lockedOf, packagesOf } from './lock.ts'
import type { GroupRequest, Request } from './request.ts'
import { resolveGroup } from './resolve.ts'

/** `ExtensionRequest` says which packages an extension brings into the image, beside all that they need. */
export interface ExtensionRequest {
  wanted: string[]
  /** Packages left out although something depends on them, each with its reason. */
  exclude: Record<string, string>
}

/** The group of the lock that holds an extension's packages: those alone which the image does not have. */
export function groupOfExtension(name: string): string {
  return `extension-${name}`
}

/** Returns the path of an extension's recipe. */
export function recipePath(name: string): string {
  return `image/extensions/${name}.json`
}

/** Identifies what was asked for, so that a lock made for another recipe is noticed. */
export function extensionHash({ wanted, exclude }: ExtensionRequest): string {
  const text = JSON.stringify([[...wanted].sort(), Object.keys(exclude).sort()])
  return createHash('sha256').update(text).digest('hex')
}

/** The lock with the packages of these extensions, and of no others. */
export function lockExtensions(
  lock: Lock,
  index: PackageIndex,
  extensions: ReadonlyMap<string, ExtensionRequest>,
  request: Request,
): Lock {
  const isExtension = (group: string) => group.startsWith(groupOfExtension(''))
  const groups = Object.fromEntries(Object.entries(lock.groups).filter(([group]) => !isExtension(group)))
  const packages = new Map(lock.packages.map(item => [item.name, item]))
  for (const [name, extension] of extensions) {
    const found = resolveExtension(lock, index, { name, extension, request })
    groups[groupOfExtension(name)] = found.map(candidate => candidate.name)
    for (const candidate of found) packages.set(candidate.name, lockedOf(candidate))
  }
  const used = new Set(Object.values(groups).flat())
  const hashes = [...extensions].map(([name, extension]) => [name, extensionHash(extension)] as const)
  const { extensions: _, ...rest } = lock
  return {
    ...rest,
    groups,
    packages: [...packages.values()]
      .filter(({ name }) => used.has(name))
      .sort((a, b) => (a.name < b.name ? -1 : 1)),
    ...(hashes.length === 0 ? {} : { extensions: Object.fromEntries(hashes) }),
  }
}

/** Released images lacked these, so recipes that name nothing else exist, and machines have their extensions. */
const ONCE_EXTENSIONS = /^(btrfs-progs|cryptsetup-bin|fdisk|mdadm|systemd-cryptsetup|xfsprogs|libtss2-.*)$/

/** An extension is resolved together with the image's packages, so that their dependencies and exclusions apply too. */
function resolveExtension(
  lock: Lock,
  index: PackageIndex,
  { name, extension, request }: { name: string; extension: ExtensionRequest; request: Request },
) {
  const label = recipePath(name)
  const root = request.groups.root as GroupRequest
  const inImage = new Set(packagesOf(lock, 'root').map(item => item.name))
  const had = extension.wanted.filter(name => inImage.has(name) && !ONCE_EXTENSIONS.test(name))
  // A recipe stays valid when some of its packages move into the image.
  if (had.length > 0 && had.length === extension.wanted.length)
    throw new UserError(`${label}: the image has ${had.join(', ')} already`, 'leave it out of "packages"')
  const excluded = Object.entries({ ...root.exclude, ...extension.exclude })
  const exclude = Object.fromEntries(excluded.filter(([excluded]) => !extension.wanted.includes(excluded)))
  const group = { wanted: [...root.wanted, ...extension.wanted], closure: true, follow: [], exclude }
  return resolveGroup(index, group, request.architecture, label).filter(({ name }) => !inImage.has(name))
}

/** @throws UserError when the lock does not match the current recipe */
export function checkExtensionLock(lock: Lock, name: string, extension: ExtensionRequest): void {
  if (lock.extensions?.[name] === extensionHash(extension)) return
  throw new UserError(`image/packages.lock.json does not match ${recipePath(name)}`)
}
