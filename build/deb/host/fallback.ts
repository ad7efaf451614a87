import { createHash } from 'node:crypto'
import { mkdir, readFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { type Arch, OWN_ARCH } from '#lib/architecture.ts'
import { describeFailure, UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import type { Progress } from '#lib/progress.ts'
import { counted } from '#lib/text/words.ts'
import type { Cache } from '../../cache/host/cache.ts'
import { crossLock, HOST_GROUPS, TARGET_GROUP } from '../../tools/cross.ts'
import { Tools } from '../../tools/host/tools.ts'
import { readValidVariants } from '../../variants/host/read.ts'
import { fitsRequest, variantLock } from '../../variants/lock.ts'
import type { Variant } from '../../variants/variant.ts'
import { type ExtensionRequest, extensionHash, groupOfExtension } from '../extensions.ts'
import {
  archOf,
  firmwareOf,
  formatLock,
  type Lock,
  type LockedPackage,
  lockPath,
  packagesOf,
  parseLock,
} from '../lock.ts'
import { compareVersions } from '../version.ts'
import { fetchPackages, isCached, listPackages, SupersededError } from './fetch.ts'
import { extendLock, type RelockContext } from './relock.ts'
import { lockVariants, readLock, relockContext } from './repository.ts'
import { type Supply, supplyOf } from './supply.ts'

/** The kind of cache entries that stand in for a lock, by the hash of that lock. An entry is replaced when it goes stale. */
const LOCKS = 'locks'
/** A mirror that is in the middle of an update may lack packages of its own index, so one refresh is not always enough. */
const REFRESHES_MAX = 4
const IMAGE_GROUPS = ['root', 'kernel', 'initrd']

export interface FallbackContext {
  root: string
  cache: Cache
  progress: Progress
  signal?: AbortSignal | undefined
  supply: Supply
}

interface Need {
  tracked: Lock
  /** Tells this stand-in from others for the same lock. */
  purpose: string
  /** The packages that decide whether the tracked lock can be used again. */
  packages(lock: Lock): LockedPackage[]
  /** Whether a stand-in from an earlier run covers this use. */
  covers(lock: Lock): boolean
  /** Gets what is needed into the cache. @throws SupersededError */
  fetch(lock: Lock): Promise<unknown>
  refresh(context: RelockContext): Promise<Lock>
  /** Prints no note when it reuses the stand-in of an earlier run. */
  isQuiet?: boolean
}

/**
 * Fetches the packages of an image. Where some are gone for good, it goes on with a refreshed lock from the cache, and
 * says so. Never for a release: nobody has tested or recorded those packages.
 *
 * @returns `tracked` itself, or the lock that stands in for it
 */
export async function fetchImageOrRefresh(
  tracked: Lock,
  variant: Variant | undefined,
  context: FallbackContext,
): Promise<Lock> {
  const need = imageNeed(tracked, variant, context)
  const fetch = (lock: Lock): Promise<unknown> =>
    fetchPackages(need.packages(lock), { ...context, mirrors: context.supply(lock) })
  return await settle({ ...need, fetch }, context)
}

/** Opens the tools that the last quick build used, or would use. They are fetched only when the cache lacks them. */
export async function openLockedTools(
  root: string,
  given: Pick<FallbackContext, 'cache' | 'progress' | 'signal'>,
  arch: Arch = OWN_ARCH,
): Promise<Tools> {
  const context = { ...given, root, supply: supplyOf(root, given) }
  const tracked = await readLock(root, { arch, maySubstitute: true })
  const fetch = (lock: Lock): Promise<Tools> => openToolsFor(lock, context)
  return await fetch(
    await settle({ ...imageNeed(tracked, undefined, context), fetch, isQuiet: true }, context),
  )
}

/** Opens the tools that build and run the images of a lock on this host. */
export async function openToolsFor(
  target: Lock,
  given: Omit<FallbackContext, 'supply'> & { supply?: Supply },
): Promise<Tools> {
  const context = { ...given, supply: given.supply ?? supplyOf(given.root, given) }
  const lock = await lockOfTools(target, true, context)
  return await Tools.open(lock, { ...context, mirrors: context.supply(lock) })
}

/**
 * The lock whose group `tools` builds the images of `target` on this host.
 *
 * @param mayRefresh lets a refreshed lock stand in for the host's, as in `fetchImageOrRefresh`
 */
export async function lockOfTools(
  target: Lock,
  mayRefresh: boolean,
  context: FallbackContext,
): Promise<Lock> {
  if (archOf(target) === OWN_ARCH) return target
  const tracked = await readLock(context.root, { arch: OWN_ARCH, maySubstitute: true })
  if (!mayRefresh) return crossLock(tracked, target)
  const packages = (lock: Lock): LockedPackage[] => [
    ...new Set(HOST_GROUPS.flatMap(group => packagesOf(lock, group))),
  ]
  const fetch = (lock: Lock) => fetchPackages(packages(lock), { ...context, mirrors: context.supply(lock) })
  const need = { ...imageNeed(tracked, undefined, context), purpose: 'cross', packages, fetch, isQuiet: true }
  return crossLock(await settle(need, context), target)
}

/** Like `fetchImageOrRefresh` for an extension. The image's packages stay as `base` has them, even if it lacks the extension. */
export async function fetchExtensionOrRefresh(
  base: Lock,
  name: string,
  request: ExtensionRequest,
  context: FallbackContext,
): Promise<Lock> {
  const group = groupOfExtension(name)
  const packages = (lock: Lock): LockedPackage[] => packagesOf(lock, group)
  const inImage = new Set(base.groups.root)
  const image = {
    ...base,
    groups: { root: base.groups.root ?? [] },
    packages: base.packages.filter(item => inImage.has(item.name)),
  }
  const need: Need = {
    tracked: base,
    purpose: `${group} ${extensionHash(request)}`,
    packages,
    covers: lock => lock.extensions?.[name] === extensionHash(request),
    fetch: lock => fetchPackages(packages(lock), { ...context, mirrors: context.supply(lock) }),
    refresh: relock => extendLock(image, { ...relock, extensions: new Map([[name, request]]) }),
  }
  return await settle(need, context)
}

/** Whether a quick build of the default image would use a refreshed lock from the cache. */
export async function usesRefreshedLock(root: string, cache: Cache): Promise<boolean> {
  const need = imageNeed(await readLock(root, { arch: OWN_ARCH, maySubstitute: true }), undefined, { root })
  return (await earlierStandIn(need, cache)) !== undefined
}

function imageNeed(
  tracked: Lock,
  variant: Variant | undefined,
  { root }: { root: string },
): Omit<Need, 'fetch'> {
  return {
    tracked,
    purpose: 'image',
    packages: all => {
      const lock = variant ? variantLock(all, variant) : all
      const tools = archOf(lock) === OWN_ARCH ? 'tools' : TARGET_GROUP
      return [...[...IMAGE_GROUPS, tools].flatMap(group => packagesOf(lock, group)), ...firmwareOf(lock)]
    },
    covers: lock => variant === undefined || lock === tracked || sameVariant(lock, tracked, variant),
    refresh: async relock => {
      const { variants } = await readValidVariants(root, archOf(tracked))
      // A variant that was never locked may ask for anything, and must not stop another image.
      return await lockVariants(
        relock,
        variants.filter(one => fitsRequest(tracked, relock.request, variants, one)),
      )
    },
  }
}

/** A stand-in lacks a variant that was invalid when it was made. */
function sameVariant(lock: Lock, tracked: Lock, { id }: Variant): boolean {
  return (
    lock.request === tracked.request ||
    (lock.variants?.[id] === tracked.variants?.[id] && tracked.base === lock.base)
  )
}

async function settle(need: Need, context: FallbackContext): Promise<Lock> {
  const { tracked } = need
  const earlier = await earlierStandIn(need, context.cache)
  let lock = earlier ?? (need.covers(tracked) ? tracked : await refresh(need, tracked, [], context))
  const gone: LockedPackage[] = []
  let first: SupersededError | undefined
  for (let refreshes = 0; ; refreshes += 1) {
    try {
      await need.fetch(lock)
      break
    } catch (error) {
      if (!(error instanceof SupersededError)) throw error
      first ??= error
      if (refreshes === REFRESHES_MAX) throw stuck(first, error)
      gone.push(...error.packages)
      lock = await refresh(need, lock, gone, context).catch((cause: unknown) => {
        context.signal?.throwIfAborted()
        throw cause instanceof UserError ? stuck(first!, cause) : cause
      })
    }
  }
  if (lock === tracked) return lock
  if (lock !== earlier) {
    const path = standInPath(need, context.cache)
    await mkdir(dirname(path), { recursive: true })
    await replaceFile(path, formatLock(lock))
  }
  if (need.covers(tracked) && (lock !== earlier || !need.isQuiet))
    context.progress.note(describeStandIn(need, lock, earlier === undefined ? first : undefined))
  return lock
}

async function refresh(
  need: Need,
  previous: Lock,
  gone: LockedPackage[],
  context: FallbackContext,
): Promise<Lock> {
  const mirrors = await context.supply(previous)()
  const relock = {
    ...(await relockContext(context.root, { ...context, mirrors, arch: archOf(previous) })),
    previous,
  }
  const lock = await need.refresh(relock)
  const listed = gone.filter(item => lock.packages.some(({ sha256 }) => sha256 === item.sha256))
  if (listed.length === 0) return lock
  // The mirror lacks files that its own index lists. Another suite may have another version of them.
  return await need.refresh({ ...relock, avoided: gone }).catch((cause: unknown) => {
    if (!(cause instanceof UserError)) throw cause
    throw new UserError(
      `the mirror's index still lists ${listPackages(listed)}, and no other version fits`,
      'the mirror may be half updated: try again later, or name another with ORLOP_DEBIAN_MIRROR',
      { cause },
    )
  })
}

function stuck(superseded: SupersededError, cause: UserError): UserError {
  return new UserError(
    `${superseded.message}, and a refreshed lock fails too: ${describeFailure(cause)}`,
    undefined,
    { cause },
  )
}

/** The stand-in of an earlier run, unless the cache has since got all that the tracked lock needs. */
async function earlierStandIn(need: Omit<Need, 'fetch'>, cache: Cache): Promise<Lock | undefined> {
  const path = standInPath(need, cache)
  // One that is missing or damaged is made again.
  const lock = await readFile(path, 'utf8')
    .then(text => parseLock(text, path))
    .catch(() => undefined)
  if (lock === undefined || !need.covers(lock)) return undefined
  const { tracked } = need
  return need.covers(tracked) && need.packages(tracked).every(item => isCached(item, cache))
    ? undefined
    : lock
}

function standInPath({ tracked, purpose }: Omit<Need, 'fetch'>, cache: Cache): string {
  return cache.path(
    LOCKS,
    createHash('sha256')
      .update(`${purpose}\n${formatLock(tracked)}`)
      .digest('hex'),
  )
}

function describeStandIn(need: Need, lock: Lock, cause: SupersededError | undefined): string {
  const before = new Map(need.packages(need.tracked).map(item => [item.name, item]))
  const now = new Map(need.packages(lock).map(item => [item.name, item]))
  const changed = [...now.values()].filter(item => before.get(item.name)?.sha256 !== item.sha256)
  const older = changed.filter(
    ({ name, version }) => compareVersions(version, before.get(name)?.version ?? version) < 0,
  )
  const count = counted(changed.length, 'other package')
  const risk = older.length === 0 ? '' : ` (older than locked: ${listPackages(older)})`
  return (
    `${cause?.message ?? 'locked packages have left the mirror (superseded)'}: using a refreshed lock from the cache, ` +
    `with ${count}${risk}; \`npm run orlop -- lock\` updates ${lockPath(archOf(lock))}`
  )
}
