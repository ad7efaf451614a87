import { createHash } from 'node:crypto'
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Key } from 'openpgp'
import { archCalled, DEFAULT_ARCH } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import type { Progress } from '#lib/progress.ts'
import type { Cache } from '../../cache/host/cache.ts'
import { type ExtensionRequest, lockExtensions } from '../extensions.ts'
import { PackageIndex } from '../index.ts'
import { type Lock, type LockedPackage, lockedOf, NON_FREE_FIRMWARE } from '../lock.ts'
import type { Mirrors } from '../mirrors.ts'
import { type Request, requestHash, type SuiteRequest, takenFrom } from '../request.ts'
import { resolveGroup } from '../resolve.ts'
import { unxz } from './compression.ts'
import { openRelease, type Release } from './release.ts'
import { NotFoundError, Transport } from './transport.ts'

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
    for (const [at, result] of loaded.entries()) {
      if (result.status === 'rejected') {
        const kept = keptSuite(request.suites[at]!, result.reason, context)
        suites.push(kept)
        gone.add(kept.name)
        continue
      }
      const { suite, release, texts } = result.value
      addSuite(index, suite, texts, context)
      suites.push({ name: suite.name, archive: suite.archive, date: release.date })
    }
    const groups: Lock['groups'] = {}
    const packages = new Map<string, LockedPackage>()
    for (const [name, group] of Object.entries(request.groups)) {
      const label = `${context.requestName}: group ${name}`
      const kept = (context.previous?.packages ?? []).filter(
        ({ suite, name }) => gone.has(suite) && group.wanted.includes(name),
      )
      const wanted = group.wanted.filter(wish => !kept.some(({ name }) => name === wish))
      const resolved = resolveGroup(index, { ...group, wanted }, request.architecture, label)
      // Only the previous lock knows the dependencies of the kept packages.
      const before = kept.length === 0 ? [] : (context.previous?.groups[name] ?? [])
      groups[name] = [...new Set([...resolved.map(candidate => candidate.name), ...before])].sort()
      for (const candidate of resolved) packages.set(candidate.name, lockedOf(candidate))
    }
    for (const item of context.previous?.packages ?? [])
      if (!packages.has(item.name) && Object.values(groups).some(names => names.includes(item.name)))
        packages.set(item.name, item)
    task.end(`${packages.size} of ${index.size} packages`)
    const architecture = archCalled(request.architecture) ?? DEFAULT_ARCH
    const lock: Lock = {
      version: 1,
      ...(architecture === DEFAULT_ARCH ? {} : { architecture }),
      date: Math.max(...suites.map(suite => suite.date)),
      request: requestHash(request),
      suites,
      groups,
      packages: [...packages.values()].sort((a, b) => (a.name < b.name ? -1 : 1)),
    }
    return lockExtensions(lock, index, context.extensions ?? new Map(), request)
  } finally {
    if (context.transport === undefined) transport.close()
  }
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
      const { texts, release } = await loadSuite(suite, transport, context, NON_FREE_FIRMWARE)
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

/** Software that is not free comes only by its own name, never as a dependency. */
function addSuite(
  index: PackageIndex,
  suite: SuiteRequest,
  texts: ReadonlyMap<string, string>,
  { request, extensions }: RelockContext,
): void {
  const takes = takenFrom(suite, request.suites)
  const lists = [...Object.values(request.groups), ...(extensions?.values() ?? [])]
  const named = new Set(lists.flatMap(({ wanted }) => wanted))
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

/** The mirror has no such suite. */
class SuiteGoneError extends UserError {}

/** The mirror carries only some components of a suite. */
class ComponentGoneError extends UserError {}

/** @param optional a component that the mirror may lack */
async function loadSuite(
  suite: SuiteRequest,
  transport: Transport,
  context: RelockContext,
  optional?: string,
): Promise<{ suite: SuiteRequest; release: Release; texts: Map<string, string> }> {
  const base = `${context.mirrors[suite.archive]}/dists/${suite.name}`
  const url = `${base}/InRelease`
  const inRelease = await transport.read(url, context.signal).catch(error => {
    if (!(error instanceof NotFoundError)) throw error
    throw new SuiteGoneError(
      `${url}: not found`,
      'check the mirror: its base URL is the folder that holds dists/ and pool/',
    )
  })
  const release = await openRelease(inRelease.toString('utf8'), url, {
    codename: suite.name,
    keys: context.keys,
    now: context.now ?? Math.floor(Date.now() / 1000),
    acceptExpired: context.acceptExpired ?? false,
  })
  const texts = new Map<string, string>()
  for (const component of suite.components) {
    const path = `${component}/binary-${context.request.architecture}/Packages.xz`
    try {
      texts.set(component, await loadIndex(base, path, release, transport, context))
    } catch (error) {
      if (!(error instanceof ComponentGoneError) || component !== optional) throw error
      context.progress.note(error.message)
    }
  }
  return { suite, release, texts }
}

/** An index by its hash: from the cache, else from the mirror. */
async function loadIndex(
  base: string,
  path: string,
  release: Release,
  transport: Transport,
  context: RelockContext,
): Promise<string> {
  const expected = release.files.get(path)
  if (expected === undefined)
    throw missingIndex(
      base,
      path,
      new UserError(`${base}/InRelease: lists no ${path}`, 'check suites in the request'),
    )
  const { cache } = context
  // A cached index that is missing, unreadable or damaged is fetched again.
  const kept = await readFile(cache.path('indexes', expected.sha256)).catch(() => undefined)
  if (kept !== undefined && sha256(kept) === expected.sha256) return (await unxz(kept)).toString('utf8')
  await rm(cache.path('indexes', expected.sha256), { force: true })
  const bytes = await fetchIndex(base, path, expected.sha256, release.byHash, transport, context.signal)
  const found = sha256(bytes)
  if (found !== expected.sha256) {
    throw new UserError(
      `${base}/${path}: its SHA-256 is ${found}, the signed index says ${expected.sha256}`,
      'the mirror may be half updated: try again later, or use another mirror',
    )
  }
  await cache.entry('indexes', expected.sha256, target => writeFile(target, bytes))
  return (await unxz(bytes)).toString('utf8')
}

/** Mirrors that copy only `main` are common. */
function missingIndex(base: string, path: string, otherwise: UserError): UserError {
  if (!path.startsWith(`${NON_FREE_FIRMWARE}/`)) return otherwise
  return new ComponentGoneError(
    `${base}: the mirror lacks the component ${NON_FREE_FIRMWARE}, which has the firmware of network cards`,
    'add it to the mirror, or name another with ORLOP_DEBIAN_MIRROR and ORLOP_DEBIAN_SECURITY_MIRROR',
  )
}

function sha256(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('hex')
}

async function fetchIndex(
  base: string,
  path: string,
  hash: string,
  byHash: boolean,
  transport: Transport,
  signal: AbortSignal | undefined,
): Promise<Buffer> {
  if (byHash) {
    try {
      return await transport.read(`${base}/${join(path, '..', 'by-hash', 'SHA256', hash)}`, signal)
    } catch (error) {
      if (!(error instanceof NotFoundError)) throw error // not every mirror has them
    }
  }
  return await transport.read(`${base}/${path}`, signal).catch(error => {
    if (error instanceof NotFoundError)
      throw missingIndex(base, path, new UserError(error.message, 'check the mirror'))
    throw error
  })
}
