import { gunzipSync } from 'node:zlib'
import { type Arch, DEFAULT_ARCH, OWN_ARCH } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import type { Progress } from '#lib/progress.ts'
import { pinnedNode } from '../../bundle/host/pinned.ts'
import type { Cache } from '../../cache/host/cache.ts'
import { recipePath } from '../../deb/extensions.ts'
import { openToolsFor } from '../../deb/host/fallback.ts'
import { fetchPackages, listPackages, SupersededError } from '../../deb/host/fetch.ts'
import { XZ_ARGUMENTS } from '../../deb/host/native-xz.ts'
import type { RelockContext } from '../../deb/host/relock.ts'
import { lockVariants, readLock, readRecipe, relockContext } from '../../deb/host/repository.ts'
import { supplyOf } from '../../deb/host/supply.ts'
import { type PackageContents, unpackPackages } from '../../deb/host/unpack.ts'
import type { Lock } from '../../deb/lock.ts'
import type { Lag } from '../../deb/optional.ts'
import type { ExtensionRecipe } from '../../extensions/recipe.ts'
import { replacingNode } from '../../node/host/locked.ts'
import { refreshNode } from '../../node/host/refresh.ts'
import { compareNodeVersions } from '../../node/versions.ts'
import { timeText } from '../../release/time.ts'
import { readContent } from '../../rootfs/host/read-content.ts'
import { emulatorWords } from '../../tools/cross.ts'
import { readVariant } from '../../variants/host/read.ts'
import { cvesIn, type Entry, entriesSince, parseChangelog } from '../changelog.ts'
import {
  type Contents,
  changesBetween,
  contentsOf,
  NEEDED_GROUPS,
  type SourceChange,
  type Use,
} from '../compare.ts'
import { type Change, changeLine, isKernel, notesOf } from '../notes.ts'
import { type Warning, warningsOn, warningsOnLag } from '../warnings.ts'

export interface LookWish {
  /** The release to compare with. Without one, that is the lock which came with Orlop. */
  baseline?: Contents | undefined
  /** There is no release yet, so nothing changes, and no version can go down. */
  isFirst?: boolean | undefined
  /** Takes Orlop's lock, and asks no mirror for newer packages. */
  isLocked?: boolean | undefined
  /** Refuses indexes from before this time, in seconds since the epoch. */
  dateMin?: number | undefined
}

/** `Look` is what the next release would be made of. */
export interface Look {
  contents: Contents
  changes: Change[]
  notes: string
  warnings: Warning[]
}

export interface LookContext {
  root: string
  /** The user's own folder, if it is not the usual one. */
  folder?: string
  arch?: Arch | undefined
  variant: string | undefined
  extensions: readonly string[]
  cache: Cache
  progress: Progress
  signal?: AbortSignal | undefined
}

const OLD_MIRROR = 'the mirror is behind; try again later, or use another one'
const HALF_MIRROR = 'it may be half synchronised; try again later, or use another one'
const OLD_LOCK = "the last release has newer fixes than Orlop's lock; add --refresh, or leave --locked out"
const CHANGELOG = /^usr\/share\/doc\/[^/]+\/changelog(\.Debian)?\.gz$/
/** The kernel's has 3 MB. */
const CHANGELOG_BYTES_MAX = 64 << 20

/**
 * `lookForFixes` resolves the packages in use again, and takes Node's newest fix. It writes only to the cache.
 *
 * @throws UserError for a mirror that fails or cannot be verified, and for a version that goes down
 */
export async function lookForFixes(wish: LookWish, context: LookContext): Promise<Look> {
  const { root, extensions, arch = DEFAULT_ARCH } = context
  const variant = context.variant === undefined ? undefined : await readVariant(root, context.variant, arch)
  const use = { variant, extensions }
  const contentsIn = (lock: Lock) => contentsOf(lock, use, (replacingNode(lock.node) ?? pinnedNode()).version)
  const own = async () => contentsIn(await readLock(root, { arch, maySubstitute: true }))
  const baseline = wish.baseline ?? (await own())
  if (wish.isLocked) {
    const contents = await own()
    compare(baseline, contents, OLD_LOCK)
    return { contents, changes: [], notes: '', warnings: [] }
  }

  const { lock, lags } = await resolve(
    use,
    { released: wish.baseline?.lock, own: (await own()).lock },
    context,
  )
  if (lock.date < (wish.dateMin ?? 0))
    throw new UserError(
      `the mirror's indexes are of ${timeText(lock.date * 1000)}, and the last release had newer ones`,
      OLD_MIRROR,
    )
  const emulator = async () =>
    arch === OWN_ARCH ? [] : emulatorWords((await openToolsFor(lock, context)).folder, arch)
  const { node, trouble } = await refreshNode(root, baseline.lock.node, { ...context, emulator })
  const contents = contentsIn({ ...lock, ...(node && { node }) })
  const warnings = [...warningsOn(contents, Date.now()), ...lags.flatMap(warningsOnLag)]
  if (trouble !== undefined) warnings.push({ key: 'node', what: "Node's fixes do not arrive", why: trouble })
  const before = wish.isFirst ? contents : (wish.baseline ?? withoutLost(baseline, lock, lags))
  return { ...(await describe(before, contents, context)), warnings }
}

/** `lookLines` tells a person what has changed, and what may be missing. */
export function lookLines({ changes, warnings }: Look): string[] {
  return [...changes.map(changeLine), ...warnings.map(({ what, why }) => `${what}: ${why}`)]
}

/** No machine is known to have the packages of Orlop's lock, so one that this mirror lacks is not a step down. */
function withoutLost(own: Contents, lock: Lock, lags: readonly Lag[]): Contents {
  const lost = new Set(
    lags.flatMap(lag => lag.packages.filter(({ suite }) => suite !== lag.suite)).map(({ name }) => name),
  )
  const packages = [
    ...own.lock.packages.filter(({ name }) => !lost.has(name)),
    ...lock.packages.filter(({ name }) => lost.has(name)),
  ]
  return { ...own, lock: { ...own.lock, packages } }
}

/** @param locks that of the release to compare with, and the one that came with Orlop */
async function resolve(
  { variant, extensions }: Use,
  { released, own }: { released: Lock | undefined; own: Lock },
  context: LookContext,
): Promise<{ lock: Lock; lags: Lag[] }> {
  const { root } = context
  const base = await relockContext(root, context)
  const groups = Object.entries(base.request.groups).filter(([name]) => NEEDED_GROUPS.includes(name))
  const wanted = groups.flatMap(([, group]) => group.wanted)
  // An old suite that serves a few packages to tests leaves the mirrors one day.
  const suites = base.request.suites.filter(
    ({ packages }) => packages.length === 0 || packages.some(name => wanted.includes(name)),
  )
  const recipes = new Map<string, ExtensionRecipe>()
  for (const name of extensions) {
    const recipe = await readRecipe(root, name, context.arch)
    if (recipe === undefined) throw new UserError(`there is no ${recipePath(name)}`)
    recipes.set(name, recipe)
  }
  const request = { ...base.request, suites, groups: Object.fromEntries(groups) }
  const lags: Lag[] = []
  const relock: RelockContext = {
    ...base,
    request,
    extensions: recipes,
    earlier: released === undefined ? [own] : [released, own],
    // A released version stays even if no server has it, because machines must never get an older one.
    canFetch: async (item, suites) =>
      released?.packages.some(({ sha256 }) => sha256 === item.sha256) || (await base.canFetch!(item, suites)),
    onLag: lag => lags.push(lag),
  }
  return { lock: await lockVariants(relock, variant ? [variant] : []), lags }
}

function compare(baseline: Contents, contents: Contents, hint: string): SourceChange[] {
  if (compareNodeVersions(contents.node, baseline.node) < 0)
    throw new UserError(`Node would go down from ${baseline.node} to ${contents.node}`, hint)
  return changesBetween(baseline, contents, hint)
}

async function describe(
  baseline: Contents,
  contents: Contents,
  { root, cache, progress, signal }: LookContext,
): Promise<Omit<Look, 'warnings'>> {
  const sources = compare(baseline, contents, OLD_MIRROR)
  const packages = sources.flatMap(one => (one.from === '' ? [] : one.packages))
  let unpacked: PackageContents[] = []
  if (packages.length > 0) {
    const context = { cache, progress, signal, mirrors: supplyOf(root, { progress, signal })(contents.lock) }
    // A mirror that is half synchronised fails here, before the build has begun.
    const debs = await fetchPackages(contents.lock.packages, context).catch((error: unknown) => {
      if (!(error instanceof SupersededError)) throw error
      // Only a package that stays from an optional suite has a date of its own. No index lists it.
      if (error.packages.every(({ date }) => date !== undefined))
        throw new UserError(
          `${error.message}, and machines must not get an older version`,
          `use a mirror that has ${error.packages[0]!.suite}, or allow the snapshot service`,
        )
      throw new UserError(
        `the mirror lists ${listPackages(error.packages)}, and lacks the files`,
        HALF_MIRROR,
      )
    })
    const xz = (await openToolsFor(contents.lock, { root, cache, progress, signal })).command(
      'xz',
      XZ_ARGUMENTS,
    )
    unpacked = await unpackPackages(packages, debs, { ...context, xz, title: 'the changed packages' })
  }
  const changes = sources.map(({ source, from, to, packages }) => {
    const own = unpacked.filter(one => packages.some(({ name }) => name === one.package.name))
    const entries = entriesSince(changelogIn(own), { from, to }, baseline.lock.date)
    const cves = cvesIn(entries)
    const rest = isKernel(source) ? { source: 'linux', cves: [], entries: [] } : { source, cves, entries }
    return { ...rest, from, to, cveCount: cves.length }
  })
  if (contents.node !== baseline.node)
    changes.push({
      source: 'node',
      from: baseline.node,
      to: contents.node,
      cves: [],
      cveCount: 0,
      entries: [],
    })
  return { contents, changes: changes.map(({ entries: _, ...change }) => change), notes: notesOf(changes) }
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
