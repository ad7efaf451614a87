// A held source keeps the packages of the last release, while all others move on.

import type { HoldCause } from '#lib/fixes/report.ts'
import type { Candidate, PackageIndex } from '../deb/index.ts'
import type { Lock, LockedPackage } from '../deb/lock.ts'
import { UnresolvedError } from '../deb/resolve.ts'
import { compareVersions } from '../deb/version.ts'
import { sourceNameOf, uploadsBetween } from './compare.ts'

/** `HoldRequest` asks to hold a source, or `node`. The name of one of a source's packages does as well. */
export interface HoldRequest {
  source: string
  /** A higher version is taken. Absent, none is. */
  upTo?: string
  cause: HoldCause
  /** It follows "because". */
  why: string
}

/** `Hold` is a source that stays at `from`, although the mirror has `to`. That is `''` if the mirror has no version. */
export interface Hold {
  source: string
  from: string
  to: string
  cause: HoldCause
  why: string
}

export interface Holding {
  /** The lock of the last release. */
  baseline: Lock
  requests: readonly HoldRequest[]
  /** The wanted packages that only stand for another one, as the kernel's does. */
  metas: readonly string[]
  /** Returns packages of the baseline with their dependencies, which no index may know any longer. None: it is not held. */
  describe(packages: readonly LockedPackage[]): Promise<Candidate[]>
}

/** `offered` has the packages that the mirror has in place of each held source's, as far as they are known. */
export interface HeldLock {
  lock: Lock
  holds: Hold[]
  offered: Map<string, Candidate[]>
}

/** `ownersRequests` takes the names under `hold:` of cluster.yml. */
export function ownersRequests(names: readonly string[] = []): HoldRequest[] {
  return names.map(source => ({ source, cause: 'owner', why: '"hold" in cluster.yml names it' }))
}

/** `holdNode` returns undefined if Node may go from one version to the other. */
export function holdNode(requests: readonly HoldRequest[], from: string, to: string): Hold | undefined {
  const request = from === to ? undefined : requestFor(requests, ['node'], to)
  return request && { source: 'node', from, to, cause: request.cause, why: request.why }
}

/** `requestFor` returns the first request that holds this version of a source. */
function requestFor(
  requests: readonly HoldRequest[],
  names: readonly string[],
  version: string,
): HoldRequest | undefined {
  return requests.find(
    ({ source, upTo }) =>
      names.includes(source) && (upTo === undefined || compareVersions(version, upTo) <= 0),
  )
}

/**
 * `lockHolding` resolves with the newest packages, except for the sources that are to be held, that Debian has
 * withdrawn, or that do not fit the others. Each round holds one more source, so there are no more rounds than sources.
 *
 * @param resolve makes a lock from the index, which this function changes
 * @throws what `resolve` throws, if holding a source does not help
 */
export async function lockHolding(
  index: PackageIndex,
  resolve: () => Lock,
  holding: Holding,
): Promise<HeldLock> {
  const holder = new HoldResolver(index, holding)
  await holder.holdRequested()
  for (;;) {
    try {
      return holder.finish(resolve())
    } catch (error) {
      if (!(error instanceof UnresolvedError) || !(await holder.holdCulprit(error))) throw error
    }
  }
}

class HoldResolver {
  readonly #index: PackageIndex
  readonly #holding: Holding
  /** The baseline's packages, by their source. */
  readonly #kept: Map<string, LockedPackage[]>
  readonly #holds = new Map<string, Hold>()
  readonly #offered = new Map<string, Candidate[]>()

  constructor(index: PackageIndex, holding: Holding) {
    this.#index = index
    this.#holding = holding
    this.#kept = Map.groupBy(holding.baseline.packages, sourceNameOf)
  }

  async holdRequested(): Promise<void> {
    for (const [source, packages] of this.#kept) {
      const change = this.#changeOf(source)
      if (change === undefined || change.to === '') continue
      const names = [...packages, ...this.#metasOf(source)].map(({ name }) => name)
      const request = requestFor(this.#holding.requests, [source, ...names], change.to)
      // Machines never get a lower version, since they may have data that the higher one has written.
      if (compareVersions(change.to, change.from) < 0)
        await this.#hold({ ...change, cause: 'withdrawn', why: `the mirror has only the older ${change.to}` })
      else if (request !== undefined) await this.#hold({ ...change, cause: request.cause, why: request.why })
    }
  }

  /** Holds the first source of the error that has changed. A package that is new has come with such a one. */
  async holdCulprit({ names, problem }: UnresolvedError): Promise<boolean> {
    for (const name of names) {
      const item = this.#holding.baseline.packages.find(one => one.name === name) ?? this.#index.get(name)
      const source = item && sourceNameOf(item)
      const change = source === undefined || this.#holds.has(source) ? undefined : this.#changeOf(source)
      if (change === undefined) continue
      const cause = change.to === '' ? 'withdrawn' : 'dependencies'
      if (await this.#hold({ ...change, cause, why: problem })) return true
    }
    return false
  }

  finish(lock: Lock): HeldLock {
    const { baseline } = this.#holding
    // The snapshot service finds a package by the date of an index that has listed it.
    const packages = lock.packages.map(item => {
      const old = baseline.packages.find(({ sha256 }) => sha256 === item.sha256)
      if (old === undefined || !this.#holds.has(sourceNameOf(old))) return item
      return { ...old, date: old.date ?? baseline.suites.find(({ name }) => name === old.suite)!.date }
    })
    const lacking = baseline.suites.filter(
      ({ name }) =>
        packages.some(({ suite }) => suite === name) && !lock.suites.some(one => one.name === name),
    )
    // A source that the image no longer needs is not held.
    const used = new Set(packages.map(sourceNameOf))
    const holds = [...this.#holds.values()].filter(({ source }) => used.has(source))
    return {
      lock: { ...lock, packages, suites: [...lock.suites, ...lacking] },
      holds,
      offered: this.#offered,
    }
  }

  /** Returns undefined if the mirror has the same packages of the source as the baseline. */
  #changeOf(source: string): Pick<Hold, 'source' | 'from' | 'to'> | undefined {
    const kept = this.#kept.get(source) ?? []
    if (kept.length === 0) return undefined
    const offered = this.#offersOf(source)
    if (offered.length === 0) return { source, from: kept[0]!.version, to: '' }
    const [upload] = uploadsBetween(kept, offered)
    return upload && { source, from: upload.from, to: upload.to }
  }

  /** A kernel has its version in its name, and the older ones stay on the mirror. Only its meta package tells the newest. */
  #offersOf(source: string): Candidate[] {
    const [meta] = this.#metasOf(source)
    if (meta === undefined) return this.#kept.get(source)!.flatMap(({ name }) => this.#index.get(name) ?? [])
    const named = meta.depends.flatMap(([first]) => this.#index.get(first?.name ?? '') ?? [])
    return named.length > 0 ? named : [meta]
  }

  #metasOf(source: string): Candidate[] {
    const metas = this.#holding.metas.flatMap(name => this.#index.get(name) ?? [])
    return metas.filter(meta => sourceNameOf(meta) === source)
  }

  async #hold(hold: Hold): Promise<boolean> {
    const { source } = hold
    const kept = await this.#holding.describe(this.#kept.get(source)!)
    if (kept.length === 0) return false
    this.#holds.set(source, hold)
    this.#offered.set(source, this.#offersOf(source))
    for (const candidate of kept) this.#index.replace(candidate.name, candidate)
    for (const meta of this.#metasOf(source))
      this.#index.replace(meta.name, { ...meta, depends: kept.map(({ name }) => [{ name }]) })
    return true
  }
}
