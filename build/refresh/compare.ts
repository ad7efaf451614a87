// The comparison of the packages of two releases.

import { createHash } from 'node:crypto'
import { UserError } from '#lib/errors.ts'
import { groupOfExtension } from '../deb/extensions.ts'
import { FIRMWARE, type Lock, type LockedPackage } from '../deb/lock.ts'
import { compareVersions } from '../deb/version.ts'
import { TARGET_GROUP } from '../tools/cross.ts'
import { variantLock } from '../variants/lock.ts'
import type { Variant } from '../variants/variant.ts'
import { isKernel } from './notes.ts'

/** `Contents` is what a release is made of. */
export interface Contents {
  lock: Lock
  /** The names of the packages that reach machines. The others of the lock are tools. */
  shipped: string[]
  /** The version of its Node. */
  node: string
}

/** `Use` says which of a lock's groups a release takes. */
export interface Use {
  variant: Variant | undefined
  extensions: readonly string[]
}

/** `SourceChange` is one of Debian's source packages. A version is `''` on the side that lacks it. */
export interface SourceChange {
  source: string
  from: string
  to: string
  /** Its packages on the new side. */
  packages: LockedPackage[]
}

/** `Upload` is another version of a source that both sides have, or of Node. */
export interface Upload {
  source: string
  from: string
  to: string
}

const SHIPPED_GROUPS = ['root', 'kernel', 'initrd', FIRMWARE]
/** The groups of image/packages.json that a release needs. Those of tests must not be able to stop one. */
export const NEEDED_GROUPS = [...SHIPPED_GROUPS, 'tools', TARGET_GROUP, 'takeover']

/** `contentsOf` picks the packages that reach machines. */
export function contentsOf(lock: Lock, { variant, extensions }: Use, node: string): Contents {
  // The build tells of a dropped package that is gone anyway.
  const { groups } = variant ? variantLock(lock, variant, () => undefined) : lock
  const names = [...SHIPPED_GROUPS, ...extensions.map(groupOfExtension)].flatMap(name => groups[name] ?? [])
  return { lock, shipped: [...new Set(names)].sort(), node }
}

/** `inputsOf` names the packages and the Node of a release. The lock's date moves without them, and is left out. */
export function inputsOf(contents: Contents): string {
  const hashes = packagesIn(contents).map(({ sha256 }) => sha256)
  return createHash('sha256')
    .update(JSON.stringify([hashes.sort(), contents.node]))
    .digest('hex')
}

/**
 * `lockOfSame` returns a lock from which the same Orlop builds the last release again, or undefined if a package differs.
 * It is the fresh one, because the mirror may have dropped the old tools.
 *
 * @param last undefined for a release that has not recorded its contents
 */
export function lockOfSame(fresh: Contents, last: Contents | undefined): Lock | undefined {
  if (last === undefined) return fresh.lock
  return inputsOf(fresh) === inputsOf(last) ? { ...fresh.lock, date: last.lock.date } : undefined
}

/**
 * `changesBetween` groups by source, because the kernel's package has its version in its name.
 *
 * @throws UserError with the hint, if a version goes down
 */
export function changesBetween(before: Contents, after: Contents, hint: string): SourceChange[] {
  const [old, now] = [before, after].map(one => Map.groupBy(packagesIn(one), sourceOf))
  return [...new Set([...old!.keys(), ...now!.keys()])].sort().flatMap(source => {
    const [had, packages] = [old!.get(source) ?? [], now!.get(source) ?? []]
    if (had.length === 0 || packages.length === 0)
      return { source, from: had[0]?.version ?? '', to: packages[0]?.version ?? '', packages }
    const pairs = pairsOf(had, packages).filter(([was, is]) => was.sha256 !== is.sha256)
    for (const [was, is] of pairs)
      if (compareVersions(is.version, was.version) < 0)
        throw new UserError(`the package ${is.name} would go down from ${was.version} to ${is.version}`, hint)
    return pairs.length === 0 ? [] : { source, ...versionsOf(pairs), packages }
  })
}

/** `uploadsBetween` takes versions that go down as well. */
export function uploadsBetween(before: readonly LockedPackage[], after: readonly LockedPackage[]): Upload[] {
  const old = Map.groupBy(before, sourceNameOf)
  return [...Map.groupBy(after, sourceNameOf)].flatMap(([source, packages]) => {
    const had = old.get(source)
    const pairs =
      had === undefined ? [] : pairsOf(had, packages).filter(([was, is]) => was.sha256 !== is.sha256)
    return pairs.length === 0 ? [] : { source, ...versionsOf(pairs) }
  })
}

/** `uploadsIn` returns all that a hold could take out of a release. `isTool` marks what only the build uses. */
export function uploadsIn(after: Contents, before: Contents): (Upload & { isTool: boolean })[] {
  const shipped = new Set(packagesIn(after).map(sourceNameOf))
  const node = after.node === before.node ? [] : [{ source: 'node', from: before.node, to: after.node }]
  return [
    ...uploadsBetween(before.lock.packages, after.lock.packages).map(one => ({
      ...one,
      isTool: !shipped.has(one.source),
    })),
    ...node.map(one => ({ ...one, isTool: false })),
  ]
}

/** `sourceNameOf` returns the name by which people know a package's source. */
export function sourceNameOf(item: Pick<LockedPackage, 'path'>): string {
  const source = sourceOf(item)
  return isKernel(source) ? 'linux' : source
}

/** The shortest version is the source's own, without an epoch or a prefix of one package. */
function versionsOf(pairs: readonly [LockedPackage, LockedPackage][]): { from: string; to: string } {
  const [was, is] = pairs.toSorted((a, b) => a[1].version.length - b[1].version.length)[0]!
  return { from: was.version, to: is.version }
}

function pairsOf(had: LockedPackage[], has: LockedPackage[]): [LockedPackage, LockedPackage][] {
  const same = has.flatMap(is => had.flatMap(was => (was.name === is.name ? [[was, is]] : [])))
  return same.length > 0 ? (same as [LockedPackage, LockedPackage][]) : [[had[0]!, has[0]!]]
}

function packagesIn({ lock, shipped }: Contents): LockedPackage[] {
  const names = new Set(shipped)
  return lock.packages.filter(({ name }) => names.has(name))
}

/** The pool has a folder for each source. */
function sourceOf({ path }: Pick<LockedPackage, 'path'>): string {
  return path.split('/').at(-2)!
}
