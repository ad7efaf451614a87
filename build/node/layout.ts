// The Node project's download folder:
//
//     index.json                        every release, with `version`, `date` and `security`; not signed
//     vX/SHASUMS256.txt.asc             the hash of each file of release X, clearsigned by one releaser
//     vX/node-vX-linux-ARCH.tar.gz      holds node-vX-linux-ARCH/bin/node

import { ARCHITECTURES, type Arch, DEFAULT_ARCH, nodePackage } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { jsonIn } from '#lib/object.ts'
import { isNodeVersion, type LockedNode } from '../deb/lock.ts'
import { baseUrl, withoutPassword } from '../deb/mirrors.ts'
import { compareNodeVersions, isLaterInLine, lineOf } from './versions.ts'

export interface NodeRelease {
  version: string
  /** Such as `2026-10-21`. */
  date: string
}

type Listed = NodeRelease & { isSecurity: boolean }

/** A release that is not marked `security` waits this long. Node mends most regressions within that time. */
const SETTLE_DAYS = 5
/** One that a patch release has followed waits for that one, but no longer than this, so that a run of them holds nothing up. */
const SETTLE_DAYS_MAX = 14
const DAY_MS = 86_400_000

const DEFAULT_MIRROR = 'https://nodejs.org/dist'
export const INDEX_PATH = 'index.json'
export const MIRROR_HINT = 'try again later, or name another mirror with ORLOP_NODE_MIRROR'
export const UPGRADE_HINT = 'upgrade Orlop, which brings a newer Node and its release keys'

/** The base URL of the download folder; undefined for `off`. @throws UserError when the variable is invalid */
export function nodeMirror(environment: Record<string, string | undefined>): string | undefined {
  const value = environment.ORLOP_NODE_MIRROR?.trim() || DEFAULT_MIRROR
  const url = baseUrl(value)
  if (url !== undefined || value === 'off') return url
  throw new UserError(
    `ORLOP_NODE_MIRROR is '${withoutPassword(value)}'`,
    `it must be off or a URL, such as ${DEFAULT_MIRROR}`,
  )
}

/** The paths of a release's signed sums and tarball below the mirror, and of Node within the tarball. */
export function pathsOf(
  version: string,
  arch: Arch = DEFAULT_ARCH,
): { sums: string; tarball: string; binary: string } {
  const name = `node-v${version}-linux-${ARCHITECTURES[arch].node}`
  return {
    sums: `v${version}/SHASUMS256.txt.asc`,
    tarball: `v${version}/${name}.tar.gz`,
    binary: `${name}/bin/node`,
  }
}

/**
 * Lists the security releases above `from` in its major line, oldest first.
 *
 * @param name how to call the index in messages
 * @throws UserError when the text is not an index, or one from before `from`
 */
export function securityReleases(text: string, from: string, name: string): NodeRelease[] {
  return laterReleases(text, from, name).flatMap(({ version, date, isSecurity }) =>
    isSecurity ? { version, date } : [],
  )
}

/**
 * `dueVersion` returns the newest release above `from` in its major line that is marked `security` or has settled.
 * Unmarked releases count, because they bring fixes of OpenSSL, and mend what a security release has broken.
 *
 * @throws UserError as `securityReleases`
 */
export function dueVersion(text: string, from: string, name: string, nowMs: number): string | undefined {
  const later = laterReleases(text, from, name)
  const minorOf = (version = '') => version.split('.')[1]
  return later.findLast(({ version, date, isSecurity }, at) => {
    const isPatched = minorOf(later[at + 1]?.version) === minorOf(version)
    const dueMs = Date.parse(date) + (isPatched ? SETTLE_DAYS_MAX : SETTLE_DAYS) * DAY_MS
    // A release without a date would wait for ever.
    return isSecurity || Number.isNaN(dueMs) || dueMs <= nowMs
  })?.version
}

function laterReleases(text: string, from: string, name: string): Listed[] {
  const line = parseIndex(text, name).filter(({ version }) => lineOf(version) === lineOf(from))
  // The index has no date of its own, so this is the only sign of a mirror that has stopped.
  if (!line.some(({ version }) => compareNodeVersions(version, from) >= 0))
    throw new UserError(`${name}: is stale: it does not list Node ${from}, which is in use`, MIRROR_HINT)
  const once = new Map(line.filter(one => isLaterInLine(one.version, from)).map(one => [one.version, one]))
  return [...once.values()].sort((a, b) => compareNodeVersions(a.version, b.version))
}

function parseIndex(text: string, name: string): Listed[] {
  const invalid = new UserError(`${name}: is not an index of Node's releases`, MIRROR_HINT)
  const rows = jsonIn(text)
  if (!Array.isArray(rows)) throw invalid
  const releases = rows.flatMap(row => {
    const version = typeof row?.version === 'string' ? row.version.replace(/^v/, '') : undefined
    if (!isNodeVersion(version)) return []
    // A fix must not be lost for its date, and a stranger's text must not reach the notes.
    const date = typeof row.date === 'string' && /^\d{4}-\d\d-\d\d$/.test(row.date) ? row.date : 'undated'
    return [{ version, date, isSecurity: row.security === true }]
  })
  if (releases.length === 0) throw invalid
  return releases
}

/**
 * Finds a release's tarball in verified sums. Its name holds the version, so the sums of another release never match.
 *
 * @throws UserError when they do not list it
 */
export function lockedFromSums(sums: string, version: string, name: string, arch?: Arch): LockedNode {
  const file = pathsOf(version, arch).tarball.split('/')[1]!
  for (const line of sums.split('\n')) {
    const [, sha256, listed] = /^([0-9a-f]{64}) {2}(\S+)\s*$/.exec(line) ?? []
    if (listed === file) return { version, sha256: sha256! }
  }
  throw new UserError(`${name}: does not list ${file}`, MIRROR_HINT)
}

/** The package URL of the image's Node: of the Node project's release if there is one, else of the npm package. */
export function nodePurl(
  version: string,
  release: LockedNode | undefined,
  arch: Arch = DEFAULT_ARCH,
): string {
  return release === undefined
    ? `pkg:npm/${nodePackage(arch)}@${version}`
    : `pkg:generic/node@${version}?checksum=sha256:${release.sha256}`
}
