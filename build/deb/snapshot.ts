import { UserError } from '#lib/errors.ts'
import type { Lock, LockedPackage } from './lock.ts'
import { baseUrl, escapePath } from './mirrors.ts'

export const SNAPSHOT_VARIABLE = 'ORLOP_DEBIAN_SNAPSHOT'
const DEFAULT_SNAPSHOT = 'https://snapshot.debian.org'
const ARCHIVES = { main: 'debian', security: 'debian-security' } as const
const HOUR_SECONDS = 3600
/**
 * The service answers with its last import before the time in the URL. An index is imported some time after its date,
 * so a package that came with that very index is only found later, and one that was soon replaced not much later.
 */
const DELAYS_SECONDS = [0, 6 * HOUR_SECONDS, 72 * HOUR_SECONDS]

/** Debian's snapshot service, and the suites of the lock, whose dates say where a package is in it. */
export interface Snapshot {
  url: string
  suites: Lock['suites']
}

/**
 * The base URL of the snapshot service, or undefined when it is turned off.
 *
 * @throws UserError for any other value
 */
export function snapshotService(environment: Record<string, string | undefined>): string | undefined {
  const value = environment[SNAPSHOT_VARIABLE]?.trim() || DEFAULT_SNAPSHOT
  if (value.toLowerCase() === 'off') return undefined
  const url = baseUrl(value)
  // apt's sources name the service with an archive and a time.
  if (url !== undefined) return url.replace(/\/archive(\/debian(-security)?(\/\d{8}(T\d{6}Z)?)?)?$/, '')
  throw new UserError(
    `${SNAPSHOT_VARIABLE} is '${value}'`,
    `it must be off or a URL, such as ${SNAPSHOT_VARIABLE}=${DEFAULT_SNAPSHOT}`,
  )
}

/** The URLs at which the service may have a package, the likeliest first. */
export function snapshotUrls(item: LockedPackage, { url, suites }: Snapshot): string[] {
  const suite = suites.find(({ name }) => name === item.suite)
  if (suite === undefined) return []
  return DELAYS_SECONDS.map(delay => {
    const time = new Date(((item.date ?? suite.date) + delay) * 1000).toISOString().replace(/[-:]|\.000/g, '')
    return `${url}/archive/${ARCHIVES[suite.archive]}/${time}/${escapePath(item.path)}`
  })
}
