import { type Arch, DEFAULT_ARCH, OWN_ARCH } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import type { Progress } from '#lib/progress.ts'
import { pinnedNode } from '../../bundle/host/pinned.ts'
import type { Cache } from '../../cache/host/cache.ts'
import { recipePath } from '../../deb/extensions.ts'
import { openToolsFor } from '../../deb/host/fallback.ts'
import { listPackages, SupersededError } from '../../deb/host/fetch.ts'
import type { RelockContext } from '../../deb/host/relock.ts'
import { lockVariants, readLock, readRecipe, relockContext } from '../../deb/host/repository.ts'
import type { Lock } from '../../deb/lock.ts'
import type { Lag } from '../../deb/optional.ts'
import type { ExtensionRecipe } from '../../extensions/recipe.ts'
import { replacingNode } from '../../node/host/locked.ts'
import { refreshNode } from '../../node/host/refresh.ts'
import { compareNodeVersions } from '../../node/versions.ts'
import { timeText } from '../../release/time.ts'
import { emulatorWords } from '../../tools/cross.ts'
import { readVariant } from '../../variants/host/read.ts'
import {
  type Contents,
  changesBetween,
  contentsOf,
  NEEDED_GROUPS,
  type SourceChange,
  sourceNameOf,
  type Use,
} from '../compare.ts'
import { type HeldLock, type Hold, type HoldRequest, holdNode } from '../hold.ts'
import { type Change, changeLine } from '../notes.ts'
import { type Warning, warningsOn, warningsOnLag } from '../warnings.ts'
import { describe, describeHeld } from './describe.ts'
import { holdingFor } from './holding.ts'

export interface FixCheckOptions {
  /** The release to compare with. Without one, that is the lock which came with Orlop. */
  baseline?: Contents | undefined
  /** There is no release yet, so nothing changes, and no version can go down. */
  isFirst?: boolean | undefined
  /** Takes Orlop's lock, and asks no mirror for newer packages. */
  isLocked?: boolean | undefined
  /** Refuses indexes from before this time, in seconds since the epoch. */
  dateMin?: number | undefined
  /**
   * The sources that keep the baseline's version. With a list, even an empty one, so does a source that the mirror has
   * withdrawn or that does not fit the others. Without a list or without a baseline, that is an error.
   */
  holds?: readonly HoldRequest[] | undefined
  /** Also holds a source whose files the mirror lacks. */
  holdsMissing?: boolean
}
/** @deprecated Use `FixCheckOptions`. */
export type LookWish = FixCheckOptions

/** `FixCheck` is the result of a check for fixes: what the next release would be made of. */
export interface FixCheck {
  contents: Contents
  changes: Change[]
  notes: string
  warnings: Warning[]
  /** `fix` is what machines lack because of a hold. It is absent for a tool, and for a version that is withdrawn. */
  held?: (Hold & { fix?: Change })[]
}
/** @deprecated Use `FixCheck`. */
export type Look = FixCheck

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

/**
 * `lookForFixes` resolves the packages in use again, and takes Node's newest fix. It writes only to the cache.
 *
 * @throws UserError for a mirror that fails or cannot be verified, and for a version that goes down
 */
export async function lookForFixes(options: FixCheckOptions, context: LookContext): Promise<FixCheck> {
  const { root, extensions, arch = DEFAULT_ARCH } = context
  const variant = context.variant === undefined ? undefined : await readVariant(root, context.variant, arch)
  const use = { variant, extensions }
  const contentsIn = (lock: Lock) => contentsOf(lock, use, (replacingNode(lock.node) ?? pinnedNode()).version)
  const own = async () => contentsIn(await readLock(root, { arch, maySubstitute: true }))
  const baseline = options.baseline ?? (await own())
  if (options.isLocked) {
    const contents = await own()
    compare(baseline, contents, OLD_LOCK)
    return { contents, changes: [], notes: '', warnings: [] }
  }

  const holding = options.baseline && options.holds && holdingFor(options.baseline, options.holds, context)
  const locks = { released: options.baseline?.lock, own: (await own()).lock }
  const { lock, lags, holds, offered } = await resolve(use, locks, holding, context)
  if (lock.date < (options.dateMin ?? 0))
    throw new UserError(
      `the mirror's indexes are of ${timeText(lock.date * 1000)}, and the last release had newer ones`,
      OLD_MIRROR,
    )
  const emulator = async () =>
    arch === OWN_ARCH ? [] : emulatorWords((await openToolsFor(lock, context)).folder, arch)
  const { node, trouble } = await refreshNode(root, baseline.lock.node, { ...context, emulator })
  const newest = contentsIn({ ...lock, ...(node && { node }) })
  const kept = contentsIn({ ...lock, ...(baseline.lock.node && { node: baseline.lock.node }) })
  // A newer Orlop may bring a Node of its own, which no hold keeps out.
  const heldNode =
    holding && kept.node === baseline.node ? holdNode(options.holds!, kept.node, newest.node) : undefined
  const contents = heldNode === undefined ? newest : kept
  const warnings = [...warningsOn(contents, Date.now()), ...lags.flatMap(warningsOnLag)]
  if (trouble !== undefined) warnings.push({ key: 'node', what: "Node's fixes do not arrive", why: trouble })
  const before = options.isFirst ? contents : (options.baseline ?? withoutLost(baseline, lock, lags))
  try {
    const sources = compare(before, contents, OLD_MIRROR)
    const described = await describe(
      { baseline: before, contents, sources, keepsAll: Boolean(holding) },
      context,
    )
    const held = await describeHeld(
      [...holds, ...(heldNode ? [heldNode] : [])],
      offered,
      { baseline: before, contents },
      context,
    )
    return { contents, ...described, warnings, ...(held.length > 0 && { held }) }
  } catch (error) {
    if (!(error instanceof SupersededError)) throw error
    // Only a package that stays from an optional suite has a date of its own. No index lists it.
    if (error.packages.every(({ date }) => date !== undefined))
      throw new UserError(
        `${error.message}, and machines must not get an older version`,
        `use a mirror that has ${error.packages[0]!.suite}, or allow the snapshot service`,
      )
    const problem = `the mirror lists ${listPackages(error.packages)}, and lacks the files`
    if (!holding || !options.holdsMissing) throw new UserError(problem, HALF_MIRROR)
    const missing = error.packages.map(
      (item): HoldRequest => ({ source: sourceNameOf(item), cause: 'files', why: problem }),
    )
    return await lookForFixes(
      { ...options, holds: [...options.holds!, ...missing], holdsMissing: false },
      context,
    )
  }
}

/** `lookLines` tells a person what has changed, and what may be missing. */
export function lookLines({ changes, warnings, held = [] }: FixCheck): string[] {
  const holds = held.map(({ source, from, why }) => `${source} is held at ${from}, because ${why}`)
  return [...changes.map(changeLine), ...holds, ...warnings.map(({ what, why }) => `${what}: ${why}`)]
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
  holding: ReturnType<typeof holdingFor> | undefined,
  context: LookContext,
): Promise<HeldLock & { lags: Lag[] }> {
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
  let held: Omit<HeldLock, 'lock'> = { holds: [], offered: new Map() }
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
  if (holding !== undefined)
    relock.settle = async (...words) => {
      const { lock, ...rest } = await holding(...words)
      held = rest
      return lock
    }
  const lock = await lockVariants(relock, variant ? [variant] : [])
  return { ...held, lock, lags }
}

function compare(baseline: Contents, contents: Contents, hint: string): SourceChange[] {
  if (compareNodeVersions(contents.node, baseline.node) < 0)
    throw new UserError(`Node would go down from ${baseline.node} to ${contents.node}`, hint)
  return changesBetween(baseline, contents, hint)
}
