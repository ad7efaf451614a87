// The changes of a release, with what their changelogs say.

import { gunzipSync } from 'node:zlib'
import { UserError } from '#lib/errors.ts'
import { openToolsFor } from '../../deb/host/fallback.ts'
import { fetchPackages, SupersededError } from '../../deb/host/fetch.ts'
import { XZ_ARGUMENTS } from '../../deb/host/native-xz.ts'
import { supplyOf } from '../../deb/host/supply.ts'
import { type PackageContents, unpackPackages } from '../../deb/host/unpack.ts'
import type { Lock, LockedPackage } from '../../deb/lock.ts'
import { compareVersions } from '../../deb/version.ts'
import { readContent } from '../../rootfs/host/read-content.ts'
import { cvesIn, type Entry, entriesSince, parseChangelog } from '../changelog.ts'
import { type Contents, type SourceChange, sourceNameOf } from '../compare.ts'
import type { Hold } from '../hold.ts'
import { type Change, isKernel, notesOf } from '../notes.ts'
import type { LookContext } from './look.ts'

interface Sides {
  baseline: Contents
  contents: Contents
}

const CHANGELOG = /^usr\/share\/doc\/[^/]+\/changelog(\.Debian)?\.gz$/
/** The kernel's has 3 MB. */
const CHANGELOG_BYTES_MAX = 64 << 20

/**
 * `describe` downloads all packages if one has changed, so that a mirror that is half synchronised fails before the build.
 *
 * @param keepsAll downloads them in any case, while the mirror has the versions that a later hold will need
 * @throws SupersededError
 */
export async function describe(
  { baseline, contents, sources, keepsAll }: Sides & { sources: SourceChange[]; keepsAll: boolean },
  context: LookContext,
): Promise<{ changes: Change[]; notes: string }> {
  const changed = sources.flatMap(one => (one.from === '' ? [] : one.packages))
  if (changed.length > 0) await fetch(contents.lock.packages, contents.lock, context)
  else if (keepsAll) await fetch(contents.lock.packages, contents.lock, context).catch(unlessMissing)
  const unpacked = await unpack(changed, contents.lock, context)
  const changes = sources.map(source => changeOf(source, unpacked, baseline))
  if (contents.node !== baseline.node)
    changes.push(
      changeOf({ source: 'node', from: baseline.node, to: contents.node, packages: [] }, [], baseline),
    )
  return { changes: changes.map(({ entries: _, ...change }) => change), notes: notesOf(changes) }
}

/** `describeHeld` adds to each hold the fix that it keeps from the machines. @param offered see `HeldLock` */
export async function describeHeld(
  holds: readonly Hold[],
  offered: ReadonlyMap<string, LockedPackage[]>,
  { baseline, contents }: Sides,
  context: LookContext,
): Promise<(Hold & { fix?: Change })[]> {
  const shipped = contents.lock.packages
    .filter(({ name }) => contents.shipped.includes(name))
    .map(sourceNameOf)
  const all: (Hold & { fix?: Change })[] = []
  for (const hold of holds) {
    const { source, from, to } = hold
    if (to === '' || compareVersions(to, from) <= 0 || ![...shipped, 'node'].includes(source)) all.push(hold)
    else {
      const packages = offered.get(source) ?? []
      const unpacked = await unpack(packages, contents.lock, context)
      const { entries: _, ...fix } = changeOf({ source, from, to, packages }, unpacked, baseline)
      all.push({ ...hold, fix })
    }
  }
  return all
}

function fetch(packages: LockedPackage[], lock: Lock, context: LookContext): Promise<Map<string, string>> {
  return fetchPackages(packages, { ...context, mirrors: supplyOf(context.root, context)(lock) })
}

function unlessMissing(error: unknown): void {
  if (!(error instanceof SupersededError)) throw error
}

async function unpack(
  packages: LockedPackage[],
  lock: Lock,
  context: LookContext,
): Promise<PackageContents[]> {
  if (packages.length === 0) return []
  try {
    const debs = await fetch(packages, lock, context)
    const xz = (await openToolsFor(lock, context)).command('xz', XZ_ARGUMENTS)
    return await unpackPackages(packages, debs, { ...context, xz, title: 'the changed packages' })
  } catch (error) {
    // A package that cannot be unpacked fails the build, which has it held. Here it would stop all fixes.
    if (!(error instanceof UserError)) throw error
    context.progress.note(`A changelog is not read: ${error.message}`)
    return []
  }
}

function changeOf(
  { source, from, to, packages }: SourceChange,
  unpacked: readonly PackageContents[],
  baseline: Contents,
): Change & { entries: Entry[] } {
  const own = unpacked.filter(one => packages.some(({ name }) => name === one.package.name))
  const entries = entriesSince(changelogIn(own), { from, to }, baseline.lock.date)
  const cves = cvesIn(entries)
  const rest = isKernel(source) ? { source: 'linux', cves: [], entries: [] } : { source, cves, entries }
  return { ...rest, from, to, cveCount: cves.length }
}

/** The packages of one source share a changelog, and only a native one lacks "Debian" in its name. */
function changelogIn(packages: readonly PackageContents[]): Entry[] {
  const files = packages.flatMap(({ entries }) =>
    entries.flatMap(entry => (entry.type === 'file' && CHANGELOG.test(entry.path) ? entry : [])),
  )
  const file = files.find(({ path }) => path.includes('.Debian')) ?? files[0]
  if (file === undefined) return []
  const packed = readContent(file.content)
  try {
    return parseChangelog(gunzipSync(packed, { maxOutputLength: CHANGELOG_BYTES_MAX }).toString())
  } catch {
    // A fix must not wait for its notes, which still name its version.
    return []
  }
}
