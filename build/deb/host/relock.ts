import type { Key } from 'openpgp'
import { archCalled, DEFAULT_ARCH } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import type { Progress } from '#lib/progress.ts'
import type { Cache } from '../../cache/host/cache.ts'
import { type ExtensionRequest, lockExtensions } from '../extensions.ts'
import { PackageIndex } from '../index.ts'
import { type Lock, type LockedPackage, lockedOf, NON_FREE_FIRMWARE } from '../lock.ts'
import { type Mirrors, withoutPassword } from '../mirrors.ts'
import { describeLag, type Lag, type Offer, takeOffer, withNeeds } from '../optional.ts'
import { type Request, requestHash, type SuiteRequest, takenFrom } from '../request.ts'
import { resolveGroup } from '../resolve.ts'
import { loadSuite, namedIn, SuiteGoneError } from './suite.ts'
import { Transport } from './transport.ts'

export interface RelockContext {
  request: Request
  /** The name of the request in messages. */
  requestName: string
  keys: Key[]
  mirrors: Mirrors
  cache: Cache
  progress: Progress
  signal?: AbortSignal | undefined
  /** Seconds since the epoch; the host's clock when absent. */
  now?: number
  acceptExpired?: boolean
  /** Tests set this to avoid waiting. */
  transport?: Transport
  /** The previous lock. It supplies the packages whose suite has left the mirrors. */
  previous?: Lock | undefined
  /** Packages of extensions beyond the group `root`, by the extensions' names. */
  extensions?: ReadonlyMap<string, ExtensionRequest>
  /** Packages that the indexes list and the mirror lacks. */
  avoided?: readonly LockedPackage[]
  /** The locks whose packages stay while their optional suite does not deliver. By default, the previous one. */
  earlier?: readonly Lock[]
  /** Whether such a package can still be fetched. Without it, it stays in any case. */
  canFetch?(item: LockedPackage, suites: Lock['suites']): Promise<boolean>
  /** Hears of each optional suite that does not deliver. Without it, that is a note. */
  onLag?(lag: Lag): void
  /** Makes the lock in place of `resolve`, which it may call again after it has changed the index. */
  settle?(index: PackageIndex, resolve: () => Lock, request: Request): Promise<Lock>
}

/**
 * Fetches and verifies the indexes of all suites and resolves every group of the request.
 *
 * @throws UserError when an index cannot be fetched or verified, or a package cannot be resolved
 */
export async function makeLock(context: RelockContext): Promise<Lock> {
  const { request } = context
  const transport = context.transport ?? new Transport(context.mirrors)
  const task = context.progress.begin('Reading package indexes')
  try {
    const index = new PackageIndex(context.avoided)
    const suites: Lock['suites'] = []
    // Not `Promise.all`: no work may continue after an error is reported.
    const loaded = await Promise.allSettled(request.suites.map(suite => loadSuite(suite, transport, context)))
    // Results are handled in the order of the request, whichever finished first.
    const gone = new Set<string>()
    const offers: Offer[] = []
    for (const [at, result] of loaded.entries()) {
      const suite = request.suites[at]!
      if (result.status === 'fulfilled') {
        const isOffer = suite.optional && suite.packages.length > 0
        const target = isOffer ? new PackageIndex(context.avoided) : index
        addSuite(target, suite, result.value.texts, context)
        suites.push({ name: suite.name, archive: suite.archive, date: result.value.release.date })
        if (isOffer) offers.push({ suite, found: { kind: 'index', index: target } })
      } else if (suite.optional) {
        offers.push({ suite, found: failureOf(result.reason) })
        const before = earlierOf(context)
          .flatMap(lock => lock.suites)
          .find(({ name }) => name === suite.name)
        if (before !== undefined) suites.push(before)
      } else {
        suites.push(keptSuite(suite, result.reason, context))
        gone.add(suite.name)
      }
    }
    await takeOffers(index, offers, context)
    const resolve = () => lockFrom(index, suites, gone, context)
    const lock = context.settle === undefined ? resolve() : await context.settle(index, resolve, request)
    task.end(`${lock.packages.length} of ${index.size} packages`)
    return lock
  } finally {
    if (context.transport === undefined) transport.close()
  }
}

/** @param gone the suites that have left the mirrors */
function lockFrom(
  index: PackageIndex,
  suites: Lock['suites'],
  gone: ReadonlySet<string>,
  context: RelockContext,
): Lock {
  const { request } = context
  const lenient = context.settle === undefined ? request : withoutVoidExclusions(request, index)
  const groups: Lock['groups'] = {}
  const packages = new Map<string, LockedPackage>()
  for (const [name, group] of Object.entries(lenient.groups)) {
    const label = `${context.requestName}: group ${name}`
    const kept = (context.previous?.packages ?? []).filter(
      ({ suite, name }) => gone.has(suite) && group.wanted.includes(name),
    )
    const wanted = group.wanted.filter(wantedName => !kept.some(({ name }) => name === wantedName))
    const resolved = resolveGroup(index, { ...group, wanted }, request.architecture, label)
    // Only the previous lock knows the dependencies of the kept packages.
    const before = kept.length === 0 ? [] : (context.previous?.groups[name] ?? [])
    groups[name] = [...new Set([...resolved.map(candidate => candidate.name), ...before])].sort()
    for (const candidate of resolved) packages.set(candidate.name, lockedOf(candidate))
  }
  for (const item of context.previous?.packages ?? [])
    if (!packages.has(item.name) && Object.values(groups).some(names => names.includes(item.name)))
      packages.set(item.name, item)
  const architecture = archCalled(request.architecture) ?? DEFAULT_ARCH
  // A mirror may drop an optional suite, or keep only that one fresh. Neither may move the date.
  const dated = suites.filter(
    one => !request.suites.some(({ name, optional }) => optional && name === one.name),
  )
  const lock: Lock = {
    version: 1,
    ...(architecture === DEFAULT_ARCH ? {} : { architecture }),
    date: Math.max(...dated.map(suite => suite.date)),
    request: requestHash(request),
    suites,
    groups,
    packages: [...packages.values()].sort((a, b) => (a.name < b.name ? -1 : 1)),
  }
  return withNeeds(lockExtensions(lock, index, context.extensions ?? new Map(), lenient), index, request)
}

/** An exclusion of a package that no suite has may be a developer's typo. At night, Debian has removed that package. */
function withoutVoidExclusions(request: Request, index: PackageIndex): Request {
  const isKnown = ([key]: [string, string]) => key.split('>').every(name => index.get(name) !== undefined)
  const groups = Object.entries(request.groups).map(([name, group]) => [
    name,
    { ...group, exclude: Object.fromEntries(Object.entries(group.exclude).filter(isKnown)) },
  ])
  return { ...request, groups: Object.fromEntries(groups) }
}

/**
 * Adds to a lock what extensions need, and moves nothing else of it.
 *
 * @throws UserError as `makeLock`, and when an extension needs newer packages than the image has
 */
export async function extendLock(lock: Lock, context: RelockContext): Promise<Lock> {
  const { request, mirrors, progress } = context
  const transport = context.transport ?? new Transport(mirrors)
  const task = progress.begin('Reading package indexes')
  try {
    const index = new PackageIndex(context.avoided)
    const dates = new Map<string, number>()
    for (const suite of request.suites) {
      // Such a suite serves a few packages that no extension is made of.
      if (suite.packages.length > 0) continue
      const loaded = await loadSuite(suite, transport, context, NON_FREE_FIRMWARE).catch((error: unknown) => {
        if (!suite.optional) throw error
        progress.note(describeLag({ suite: suite.name, ...failureOf(error), packages: [] }))
      })
      // The lock has no date for a suite that the mirror lacked at that time.
      if (loaded === undefined || (suite.optional && !lock.suites.some(({ name }) => name === suite.name)))
        continue
      const { texts, release } = loaded
      if (lock.suites.some(({ name, date }) => name === suite.name && date !== release.date))
        dates.set(suite.name, release.date)
      addSuite(index, suite, texts, context)
    }
    for (const item of lock.packages) index.pin(item)
    task.end(`${index.size} packages`)
    const extended = lockExtensions(lock, index, context.extensions ?? new Map(), request)
    const known = new Set(lock.packages.map(item => item.sha256))
    // The snapshot service finds a package by the date of an index that listed it.
    const packages = extended.packages.map(item => {
      const date = dates.get(item.suite)
      return date === undefined || known.has(item.sha256) ? item : { ...item, date }
    })
    return { ...extended, packages }
  } finally {
    if (context.transport === undefined) transport.close()
  }
}

/** An index that cannot be fetched or verified is not used. For an optional suite that costs only its own fixes. */
function failureOf(reason: unknown): { kind: 'absent' | 'unusable'; why: string } {
  if (!(reason instanceof UserError)) throw reason
  return {
    kind: reason instanceof SuiteGoneError ? 'absent' : 'unusable',
    why: withoutPassword(reason.message),
  }
}

function earlierOf({ earlier, previous }: RelockContext): readonly Lock[] {
  return earlier ?? (previous === undefined ? [] : [previous])
}

async function takeOffers(
  index: PackageIndex,
  offers: readonly Offer[],
  context: RelockContext,
): Promise<void> {
  const { request, canFetch, progress } = context
  for (const offer of offers) {
    const { name, archive } = offer.suite
    // The snapshot service finds a package by the date of an index that listed it.
    const locked = earlierOf(context).flatMap(({ suites, packages }) => {
      const date = suites.find(suite => suite.name === name)?.date
      return date === undefined
        ? []
        : packages.filter(item => item.suite === name).map(item => ({ date, ...item }))
    })
    const lag = await takeOffer(index, offer, {
      request,
      locked,
      canFetch: async item => (await canFetch?.(item, [{ name, archive, date: item.date! }])) ?? true,
    })
    if (lag === undefined) continue
    if (context.onLag === undefined) progress.note(describeLag(lag))
    else context.onLag(lag)
  }
}

/** Software that is not free comes only by its own name, never as a dependency. */
function addSuite(
  index: PackageIndex,
  suite: SuiteRequest,
  texts: ReadonlyMap<string, string>,
  context: RelockContext,
): void {
  const { request } = context
  const takes = takenFrom(suite, request.suites)
  const named = namedIn(context)
  for (const [component, text] of texts) {
    const isOpen = component !== NON_FREE_FIRMWARE
    index.add(suite.name, text, request.architecture, name =>
      name.includes('/') ? named.has(name) : takes(name) && (isOpen || named.has(name)),
    )
  }
}

/**
 * An old release that serves a few packages leaves the mirrors one day. That must not keep the others from moving on.
 *
 * @throws the reason, unless it says that the suite is gone and the previous lock has that suite
 */
function keptSuite(suite: SuiteRequest, reason: unknown, context: RelockContext): Lock['suites'][number] {
  const before = context.previous?.suites.find(({ name }) => name === suite.name)
  if (!(reason instanceof SuiteGoneError) || suite.packages.length === 0 || before === undefined) throw reason
  context.progress.note(`${reason.message}; ${suite.packages.join(', ')} stay as they are locked`)
  return before
}
