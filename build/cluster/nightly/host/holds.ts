// The holds of one nightly run. It changes the run's memory, which is stored with each report.

import { UserError } from '#lib/errors.ts'
import { compareVersions } from '../../../../update-engine/release/version.ts'
import { type Contents, inputsOf, uploadsIn } from '../../../refresh/compare.ts'
import { type Hold, type HoldRequest, ownersRequests } from '../../../refresh/hold.ts'
import type { FixCheck } from '../../../refresh/host/look.ts'
import type { Change } from '../../../refresh/notes.ts'
import type { Releases } from '../../host/releases.ts'
import { type Order, recipeOf } from '../../order.ts'
import { commonVersion } from '../../versions.ts'
import { baselineOf, bounded, type GroupStatus, type Memory } from '../decide.ts'
import { ownersHolds } from '../held.ts'
import { afterRetry, findingsIn, hasMoved, retryOf, type Stop, stopOf } from '../recall.ts'
import {
  afterCheck,
  afterFailure,
  afterPass,
  type Failure,
  type Findings,
  holdRequestsOf,
  type Suspect,
  searchAt,
  withoutLapsed,
} from '../search.ts'

/** `Failed` is a release that has failed on the builder. */
export type Failed = Pick<Failure, 'detail'> & { cause: 'build' | 'rehearsal' }

/** `Holds` decides what each release of a run leaves out. */
export class Holds {
  readonly #order: Order
  readonly #memory: Memory
  /** Those of the last report. */
  readonly #fixes: readonly Change[]
  readonly #note: (line: string) => void
  /** The contents of the release that most machines run. */
  #proven: Contents | undefined
  /** The release that the machines run, if the newer ones have an upload that must not reach them. */
  #fallback: string | undefined
  /** A failure with a new Orlop or folder. It counts against its uploads only if a release without them passes. */
  #unconfirmed: { failure: Failure; inputs: string; line: string } | undefined
  /** A person wants a halted release again, which needs another version, since machines try none twice. */
  needsNewVersion = false

  constructor(order: Order, memory: Memory, fixes: readonly Change[], note: (line: string) => void) {
    this.#fixes = fixes
    this.#order = order
    this.#memory = memory
    this.#note = note
  }

  get requests(): HoldRequest[] {
    const { cause = 'build', uploads = [] } = this.#unconfirmed?.failure ?? {}
    const why = 'the new Orlop or folder is tried alone first'
    const control = uploads.map(({ source }) => ({ source, cause, why }))
    return [...ownersRequests(this.#order.hold), ...holdRequestsOf(this.#findings), ...control]
  }

  /** Whether the next release has another Orlop or folder than the newest. */
  get hasNewRecipe(): boolean {
    const { recipe, stamp } = this.#memory
    return recipe === undefined ? stamp !== this.#order.stamp : recipe !== recipeOf(this.#order)
  }

  /** Takes in what has happened since the last run: on the machines, and by a person's command. */
  async learn(
    group: GroupStatus,
    here: readonly string[],
    releases: Pick<Releases, 'contentsOf'>,
  ): Promise<void> {
    const memory = this.#memory
    if (!this.hasNewRecipe) memory.recipe = recipeOf(this.#order)
    // `apply` also sends a new order for a window or a hold, which are no part of the system.
    if (this.#order.retry === 'none' && !this.hasNewRecipe) memory.stamp = this.#order.stamp
    const stop = stopOf(group, here, memory)
    if (stop !== undefined && stop.mark !== memory.stop) {
      const good = baselineOf(
        here.filter(one => one !== stop.release && !this.isStopped(one)),
        group,
      )
      this.#learnStop(stop, good, await releases.contentsOf(good), await releases.contentsOf(stop.release))
      // A release that was made before the stop has the same bad part.
      Object.assign(memory, { stop: stop.mark, stopped: here.at(-1) ?? stop.release, good: good ?? '0.0.0' })
      delete memory.pending
    }
    const retry = retryOf(this.#order, memory)
    this.#findings = afterRetry(this.#findings, retry)
    memory.retried = this.#order.stamp
    if (retry !== 'none' || this.hasNewRecipe) delete memory.blocked
    this.needsNewVersion = retry === 'all' && group.rollout?.state === 'halted'
    // A person has rolled it out again, or the update server has found that its machines were only silent.
    if (stop === undefined && group.rollout !== undefined && this.isStopped(group.rollout.version)) {
      delete memory.stopped
      delete memory.blocked
    }
    if (this.#findings.verdicts.length + this.#findings.searches.length === 0) return
    const usual = stop === undefined ? commonVersion(group.running) : this.baselineOf(here, group, false)
    const proven = await releases.contentsOf(usual && this.isStopped(usual) ? undefined : usual)
    const isProven = (upload: Suspect) => proven !== undefined && hasMoved(proven, upload)
    this.#proven = proven
    this.#findings = withoutLapsed(afterPass(this.#findings, 'machines', isProven), isProven, Date.now())
  }

  /** Returns the release that the next one follows. A new update server does not know which one was stopped. */
  baselineOf(here: readonly string[], group: GroupStatus, takesPending = true): string | undefined {
    const { pending } = this.#memory
    if (takesPending && pending !== undefined && here.includes(pending)) return pending
    if (this.#fallback !== undefined) return this.#fallback
    return baselineOf(
      here.filter(one => one !== pending && !this.isStopped(one)),
      group,
    )
  }

  /** Whether a release may have the bad part of the last stopped roll-out. */
  isStopped(version: string): boolean {
    const { good, stopped } = this.#memory
    return (
      stopped !== undefined && compareVersions(version, good!) > 0 && compareVersions(version, stopped) <= 0
    )
  }

  /** Whether a roll-out has stopped since `learn`, so that the run's release may have the bad part too. */
  hasNewStop(group: GroupStatus, offered: readonly string[]): boolean {
    const stop = stopOf(group, offered, this.#memory)
    return stop !== undefined && stop.mark !== this.#memory.stop
  }

  /** Names the packages, the Node and the order of a release. */
  inputsOf({ contents }: FixCheck): string {
    return `${inputsOf(contents)} ${this.#order.stamp}`
  }

  /**
   * Whether the next release must follow the one that the machines run. That is so if a release that waits for its window
   * has an upload which Debian has since withdrawn, or the owner holds.
   */
  async fallsBack(
    check: FixCheck,
    baseline: string | undefined,
    { running }: GroupStatus,
    releases: Pick<Releases, 'contentsOf'>,
  ): Promise<boolean> {
    const unwanted = this.holdsOf(check).filter(({ cause }) => cause === 'withdrawn' || cause === 'owner')
    const highest = running.toSorted(compareVersions).at(-1)
    if (unwanted.length === 0 || highest === undefined || baseline === undefined) return false
    if (this.#fallback !== undefined || compareVersions(highest, baseline) >= 0 || this.isStopped(highest))
      return false
    const theirs = await releases.contentsOf(highest)
    const coming = theirs === undefined ? [] : uploadsIn(check.contents, theirs)
    if (!coming.some(({ source, isTool }) => !isTool && unwanted.some(one => one.source === source)))
      return false
    this.#fallback = highest
    delete this.#memory.pending
    return true
  }

  /** Whether a release must be made even of the same packages: for another Orlop or folder, or to replace one that waits. */
  get isDue(): boolean {
    return (
      this.#memory.stamp !== this.#order.stamp ||
      (this.#fallback !== undefined && this.#memory.pending === undefined)
    )
  }

  /** Returns what a check for fixes has held, and the owner's holds that keep nothing out yet. */
  holdsOf({ held = [], contents }: FixCheck): Hold[] {
    const idle = ownersHolds(this.#order.hold, contents).filter(
      ({ source }) => !held.some(one => one.source === source),
    )
    return [...held, ...idle]
  }

  /** Whether a release of these packages would teach a search nothing, so that other holds are tried. */
  reconsiders({ contents, changes }: FixCheck): boolean {
    const before = this.#findings
    if (this.#unconfirmed !== undefined) return false
    if (searchAt(before, 'builder') !== undefined) this.#findings = afterCheck(before, 'builder', changes)
    else if (this.#proven !== undefined)
      this.#findings = afterCheck(before, 'machines', uploadsIn(contents, this.#proven))
    return JSON.stringify(before) !== this.#memory.findings
  }

  /**
   * Takes the result of a release, and tells whether another one is to be made tonight.
   *
   * @param failed undefined if it has passed
   * @throws UserError for a failure that no hold can mend
   */
  goesOn(check: FixCheck, baseline: Contents | undefined, failed: Failed | undefined): boolean {
    const uploads = baseline === undefined ? [] : suspectsIn(check, baseline)
    const [findings, unconfirmed] = [this.#findings, this.#unconfirmed]
    this.#unconfirmed = undefined
    if (failed === undefined) {
      const passed = afterPass(findings, 'builder', ({ source }) =>
        uploads.some(one => one.source === source),
      )
      this.#findings = (unconfirmed && afterFailure(findings, unconfirmed.failure)) ?? passed
      return unconfirmed !== undefined || searchAt(findings, 'builder') !== undefined
    }
    const failure = { ...failed, at: Date.now(), uploads }
    const own = { failure, inputs: this.inputsOf(check), line: lineOf(failed, check) }
    const next = afterFailure(findings, failure)
    if (unconfirmed !== undefined || next === undefined) {
      const { inputs, line } = unconfirmed ?? own
      // A build is tried again each night. A rehearsal takes long, and waits for a change.
      if (failed.cause === 'rehearsal') Object.assign(this.#memory, { rejected: inputs, rejectedWhy: line })
      throw new UserError(line)
    }
    this.#note(`${own.line[0]!.toUpperCase()}${own.line.slice(1)}.`)
    if (this.hasNewRecipe) this.#unconfirmed = own
    else this.#findings = next
    return true
  }

  #learnStop(
    stop: Stop,
    goodVersion: string | undefined,
    good: Contents | undefined,
    bad: Contents | undefined,
  ): void {
    const { release, cause, detail } = stop
    const memory = this.#memory
    const uploads = good && bad ? uploadsIn(bad, good).filter(({ isTool }) => !isTool) : []
    const counted = uploads.map(one => ({ ...one, cveCount: cveCountOf(one.source, this.#fixes) }))
    const next = afterFailure(this.#findings, { cause, detail, at: Date.now(), uploads: counted })
    const { recipeSince } = memory
    const hadNewRecipe = recipeSince !== undefined && compareVersions(recipeSince, goodVersion ?? '0.0.0') > 0
    if (next !== undefined && !hadNewRecipe) this.#findings = next
    else if (good !== undefined && bad !== undefined)
      memory.blocked = bounded(
        `no fix is released, because ${release} has changed more than packages, such as Orlop or the folder; mend that or put the bad package under "hold", and run \`orlop cluster update\`. The cause: ${detail}`,
      )
  }

  get #findings(): Findings {
    return findingsIn(this.#memory)
  }

  set #findings(findings: Findings) {
    this.#memory.findings = JSON.stringify(findings)
  }
}

function suspectsIn({ contents, changes }: FixCheck, baseline: Contents): Suspect[] {
  return uploadsIn(contents, baseline).map(one => ({ ...one, cveCount: cveCountOf(one.source, changes) }))
}

function cveCountOf(source: string, changes: readonly Change[]): number {
  return changes.find(one => one.source === source)?.cveCount ?? 0
}

function lineOf({ cause, detail }: Failed, { changes }: FixCheck): string {
  const sources = changes.map(({ source }) => source).join(', ')
  const what = cause === 'build' ? 'the build has failed' : 'the rehearsal has stopped the new release'
  return bounded(`${what}: ${detail}${sources && `. It changes ${sources}`}`)
}
