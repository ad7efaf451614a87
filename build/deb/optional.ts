// Suites that a mirror may lack: `trixie-updates`, and `testing`, from which runc comes.

import { UserError } from '#lib/errors.ts'
import { formatDependency, parseDependencies } from './dependency.ts'
import type { Candidate, PackageIndex } from './index.ts'
import type { Lock, LockedPackage } from './lock.ts'
import type { Request, SuiteRequest } from './request.ts'
import { resolveGroup } from './resolve.ts'
import { compareVersions } from './version.ts'

/** `Offer` is what a mirror has of an optional suite. */
export interface Offer {
  suite: SuiteRequest
  found: { kind: 'index'; index: PackageIndex } | { kind: 'absent' | 'unusable'; why: string }
}

/** `Lag` says that an optional suite does not deliver, and what is taken instead. */
export interface Lag {
  suite: string
  /** The mirror lacks the suite, its index cannot be fetched or verified, or it has no version that fits. */
  kind: 'absent' | 'unusable' | 'unfit'
  why: string
  /** The packages that the suite should serve, or has served before, as they are now locked. */
  packages: Pick<LockedPackage, 'name' | 'version' | 'suite'>[]
}

interface Circumstances {
  request: Request
  /** The packages that earlier locks have from the suite. */
  locked: readonly LockedPackage[]
  canFetch(item: LockedPackage): Promise<boolean>
}

/**
 * `takeOffer` puts an optional suite's packages into the index of the other suites. Each gets the highest of three
 * versions: the offered one if it fits, a locked one if it can be fetched, and that of the other suites.
 */
export async function takeOffer(
  index: PackageIndex,
  { suite, found }: Offer,
  { request, locked, canFetch }: Circumstances,
): Promise<Lag | undefined> {
  const names = new Set(suite.packages.length > 0 ? suite.packages : locked.map(({ name }) => name))
  const packages: Lag['packages'] = []
  const reasons: string[] = []
  for (const name of names) {
    const stable = index.get(name)
    const offered = found.kind === 'index' ? found.index.get(name) : undefined
    const misfit = offered && isAbove(offered, stable) ? takeIfFit(index, offered, request) : undefined
    const before = await highestOf(
      locked.filter(item => item.name === name),
      index,
      canFetch,
    )
    if (before !== undefined) index.replace(name, candidateOf(before, stable))
    const reason =
      offered === undefined
        ? `it has no ${name}`
        : (misfit ?? (before && `its ${name} ${offered.version} is older`))
    if (reason === undefined) continue
    reasons.push(reason)
    const taken = index.get(name)
    if (taken !== undefined) packages.push({ name, version: taken.version, suite: taken.suite })
  }
  if (found.kind !== 'index') return { suite: suite.name, ...found, packages }
  return reasons.length === 0
    ? undefined
    : { suite: suite.name, kind: 'unfit', why: reasons.join('; '), packages }
}

/** @returns why the offered version does not fit the other suites, such as a library that they lack */
function takeIfFit(
  index: PackageIndex,
  offered: Candidate,
  { groups, architecture }: Request,
): string | undefined {
  const { name, version } = offered
  index.replace(name, offered)
  try {
    for (const group of Object.values(groups))
      if (group.wanted.includes(name))
        resolveGroup(index, group, architecture, `its ${name} ${version} does not fit`)
    return undefined
  } catch (error) {
    if (!(error instanceof UserError)) throw error
    index.replace(name, undefined)
    return error.message
  }
}

/** `highestOf` returns the highest locked version that is above the index's own and can be fetched. */
async function highestOf(
  versions: readonly LockedPackage[],
  index: PackageIndex,
  canFetch: Circumstances['canFetch'],
): Promise<LockedPackage | undefined> {
  for (const item of versions.toSorted((a, b) => compareVersions(b.version, a.version)))
    if (isAbove(item, index.get(item.name)) && !index.avoids(item) && (await canFetch(item))) return item
  return undefined
}

function isAbove(one: { version: string }, other: { version: string } | undefined): boolean {
  return other === undefined || compareVersions(one.version, other.version) > 0
}

/** A lock knows only the dependencies of a package. The rest is taken from the version that the other suites have. */
function candidateOf(item: LockedPackage, other: Candidate | undefined): Candidate {
  const known = other ?? { priority: 'optional', depends: [], provides: [], conflicts: [] }
  return { ...known, ...item, ...(item.needs !== undefined && { depends: parseDependencies(item.needs) }) }
}

/** `withNeeds` records the dependencies of the packages from optional suites, for the day on which they have to stay. */
export function withNeeds(lock: Lock, index: PackageIndex, { suites }: Request): Lock {
  const optional = new Set(suites.filter(suite => suite.optional).map(({ name }) => name))
  const packages = lock.packages.map(item => {
    const candidate = optional.has(item.suite) ? index.get(item.name) : undefined
    return candidate === undefined
      ? item
      : { ...item, needs: candidate.depends.map(formatDependency).join(', ') }
  })
  return { ...lock, packages }
}

/** `describeLag` returns one line, such as `Debian's testing is not used (…); runc 1.3.6-1 stays`. */
export function describeLag({ suite, why, packages }: Lag): string {
  const instead = packages.map(
    item => `; ${item.name} ${item.version} ${item.suite === suite ? 'stays' : `comes from ${item.suite}`}`,
  )
  return `Debian's ${suite} is not used (${why})${instead.join('')}`
}
