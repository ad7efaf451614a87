import { statSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { errorCode, UserError } from '#lib/errors.ts'
import type { Progress, Task } from '#lib/progress.ts'
import { counted } from '#lib/text/words.ts'
import type { Cache } from '../../cache/host/cache.ts'
import { isNonFree, type LockedPackage, NON_FREE_FIRMWARE } from '../lock.ts'
import { type Archive, escapePath, type Mirrors, withoutPassword } from '../mirrors.ts'
import { type Snapshot, snapshotUrls } from '../snapshot.ts'
import { Download } from './download.ts'
import { PARALLEL_MAX, Transport } from './transport.ts'

export { counted }

/** A point release replaces dozens of packages, and a message is one line. */
const NAMED_MAX = 3
/** The snapshot service limits the rate of requests. */
const SNAPSHOT_PARALLEL_MAX = 2
/** A service that hangs costs a minute, once: the first failure ends all requests to it. */
const SNAPSHOT_TRANSPORT = { retries: { attempts: 3, backoffMs: 1000 }, stallMs: 20_000 }
/** A package may take this long plus the time of its bytes at the lowest rate, so that a trickle ends too. */
const SNAPSHOT_MS_MAX = 180_000
const SNAPSHOT_BYTES_PER_MS_MIN = 50

const RELOCK = 'run `npm run orlop -- lock` to refresh image/packages.lock.json'

export interface Servers extends Mirrors {
  /** Has the packages that have left the mirrors. */
  snapshot?: Snapshot | undefined
  /** Asked when an archive had none of the packages. @throws UserError when it is not a mirror at all */
  check?(archive: Archive, suite: string, transport: Transport): Promise<void>
}

export interface FetchContext {
  cache: Cache
  /** A function is asked only when something must be fetched: a full cache needs no mirror. */
  mirrors: Servers | (() => Promise<Servers>)
  progress: Progress
  signal?: AbortSignal | undefined
  /** Tests set this to avoid waiting. */
  transport?: Transport
}

/** Locked packages are no longer on the mirror: a newer version has taken their place. */
export class SupersededError extends UserError {
  readonly code = 'SUPERSEDED'
  readonly packages: LockedPackage[]

  /** @param reason why the snapshot service did not supply them */
  constructor(packages: LockedPackage[], reason?: string) {
    const has = packages.length === 1 ? 'has' : 'have'
    super(
      `${listPackages(packages)} ${has} left the mirror (superseded)${reason === undefined ? '' : `, and ${reason}`}`,
      packages.every(isNonFree)
        ? `${RELOCK}; if the mirror lacks the component ${NON_FREE_FIRMWARE}, name another with ORLOP_DEBIAN_MIRROR`
        : RELOCK,
    )
    this.name = 'SupersededError'
    this.packages = packages
  }
}

/** Names the first few packages with their versions, and counts the others. */
export function listPackages(packages: readonly LockedPackage[]): string {
  const names = packages.slice(0, NAMED_MAX).map(item => `${item.name} ${item.version}`)
  return `${names.join(', ')}${packages.length > NAMED_MAX ? ` and ${packages.length - NAMED_MAX} more` : ''}`
}

/** Whether the cache has a package in full. */
export function isCached(item: LockedPackage, cache: Cache): boolean {
  return statSync(cache.path('debs', item.sha256), { throwIfNoEntry: false })?.size === item.size
}

/**
 * Makes sure that every package is in the cache (kind `debs`, key SHA-256), downloading what is missing, several at
 * a time. A broken transfer is continued where it stopped, also by a later call.
 *
 * @returns SHA-256 → path of the verified .deb
 * @throws SupersededError when mirror and snapshot service lack some, after all others were fetched; else UserError
 */
export async function fetchPackages(
  packages: LockedPackage[],
  context: FetchContext,
): Promise<Map<string, string>> {
  const { cache } = context
  const paths = new Map<string, string>()
  const missing: LockedPackage[] = []
  for (const item of packages) {
    if (paths.has(item.sha256)) continue
    const path = cache.path('debs', item.sha256)
    paths.set(item.sha256, path)
    if (isCached(item, cache)) continue
    await rm(path, { force: true }) // a power cut may have left it short
    missing.push(item)
  }
  if (missing.length > 0) await fetchMissing(missing, context)
  return paths
}

async function fetchMissing(missing: LockedPackage[], context: FetchContext): Promise<void> {
  const { cache } = context
  const servers = typeof context.mirrors === 'function' ? await context.mirrors() : context.mirrors
  const transport = context.transport ?? new Transport(servers)
  const task = beginDownload('Downloading packages', missing, context.progress)
  const gone: LockedPackage[] = []
  try {
    await forEachPackage(missing, PARALLEL_MAX, context.signal, async (item, signal) => {
      if (!(await new Download(item, transport, cache, signal, task).run(urlsOf(item, servers))))
        gone.push(item)
    })
    for (const archive of ['main', 'security'] as const) {
      const asked = missing.filter(item => archiveOf(item) === archive)
      if (asked.length > 0 && asked.every(item => gone.includes(item)))
        await servers.check?.(archive, asked[0]!.suite, transport)
    }
  } finally {
    if (context.transport === undefined) transport.close()
  }
  task.end(counted(missing.length - gone.length, 'package'))
  if (gone.length === 0) return
  const reason = servers.snapshot && (await fetchOld(gone, servers, servers.snapshot, context))
  const lost = gone.filter(item => !isCached(item, cache)).sort((a, b) => (a.name < b.name ? -1 : 1))
  if (lost.length > 0) throw new SupersededError(lost, reason)
}

/** Fetches from the snapshot service. @returns why it did not supply all, if so */
async function fetchOld(
  packages: LockedPackage[],
  mirrors: Mirrors,
  snapshot: Snapshot,
  context: FetchContext,
): Promise<string | undefined> {
  const transport = context.transport ?? new Transport({ ...mirrors, ...SNAPSHOT_TRANSPORT })
  const task = beginDownload(
    'Downloading superseded packages from the snapshot service',
    packages,
    context.progress,
  )
  try {
    await forEachPackage(packages, SNAPSHOT_PARALLEL_MAX, context.signal, async (item, signal) => {
      const late = AbortSignal.timeout(SNAPSHOT_MS_MAX + Math.ceil(item.size / SNAPSHOT_BYTES_PER_MS_MIN))
      const download = new Download(item, transport, context.cache, AbortSignal.any([signal, late]), task)
      const isThere = await download.run(snapshotUrls(item, snapshot)).catch((error: unknown) => {
        throw late.aborted ? new UserError(`${item.name} takes too long`) : error
      })
      if (!isThere) throw new UserError(`${item.name} is not there`)
    })
    task.end(counted(packages.length, 'package'))
    return undefined
  } catch (error) {
    context.signal?.throwIfAborted()
    // A full disk is not the service's fault.
    if (!(error instanceof UserError) || errorCode(error.cause) !== undefined) throw error
    task.end('failed')
    const problem = error.message.replace(/(cannot fetch )?https?:\S+: /, '')
    return withoutPassword(`the snapshot service ${snapshot.url} failed (${problem})`)
  } finally {
    if (context.transport === undefined) transport.close()
  }
}

function beginDownload(title: string, packages: readonly LockedPackage[], progress: Progress): Task {
  return progress.begin(title, { total: packages.reduce((sum, item) => sum + item.size, 0), unit: 'bytes' })
}

/** Works on several packages at a time. One failure stops the others, so that no work continues after it is reported. */
async function forEachPackage(
  packages: readonly LockedPackage[],
  width: number,
  outer: AbortSignal | undefined,
  work: (item: LockedPackage, signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const stop = new AbortController()
  const signal = outer === undefined ? stop.signal : AbortSignal.any([outer, stop.signal])
  // The biggest packages go first, so that one long download does not run alone at the end.
  const queue = [...packages].sort((a, b) => b.size - a.size || (a.name < b.name ? -1 : 1))
  const worker = async (): Promise<void> => {
    for (let item = queue.shift(); item !== undefined; item = queue.shift()) {
      signal.throwIfAborted()
      await work(item, signal)
    }
  }
  await Promise.all(
    Array.from({ length: width }, () => worker().catch((error: unknown) => stop.abort(error))),
  )
  stop.signal.throwIfAborted()
}

function archiveOf(item: LockedPackage): Archive {
  return item.suite.endsWith('-security') ? 'security' : 'main'
}

/** `urlsOf` says where a package may be: a point release moves what the security archive had into the main one. */
function urlsOf(item: LockedPackage, mirrors: Mirrors): string[] {
  const urls = [`${mirrors[archiveOf(item)]}/${escapePath(item.path)}`]
  if (item.path.startsWith('pool/updates/')) {
    urls.push(`${mirrors.main}/${escapePath(item.path.replace('pool/updates/', 'pool/'))}`)
  }
  return urls
}
