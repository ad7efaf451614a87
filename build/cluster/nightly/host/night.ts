// One nightly run: docs/builder.md, "A night". Each step may be cut off, and the next run goes on from what it finds.

import { describeFailure, UserError } from '#lib/errors.ts'
import { type Report, type Step, WARNINGS_MAX } from '#lib/fixes/report.ts'
import { type Contents, inputsOf } from '../../../refresh/compare.ts'
import { type FixCheck, type FixCheckOptions, lookLines } from '../../../refresh/host/look.ts'
import type { Cast, Rehearsal } from '../../../refresh/host/rehearse.ts'
import { isStale } from '../../../refresh/warnings.ts'
import { FAILURE } from '../../builder/job.ts'
import { gigabytes } from '../../disks.ts'
import { BuildError, type BuildRunner } from '../../host/builders.ts'
import type { MakeWish, Releases } from '../../host/releases.ts'
import { firstReport, memoryOfOrlop, type Order, recipeOf } from '../../order.ts'
import { nextVersion } from '../../versions.ts'
import {
  bounded,
  type GroupStatus,
  lossOf,
  type Memory,
  nextFixes,
  releasedFixes,
  spentOf,
  targetOf,
  whyDowngrade,
  withFailure,
  withWarnings,
} from '../decide.ts'
import { warningsOnUnknown, whyLostHold, withHeld } from '../held.ts'
import { type Failed, Holds } from './holds.ts'
import { checkAndSign, sign } from './sign.ts'

/** `NightlyIo` is all that a run reads and changes, so that tests can replace it. */
export interface NightlyIo {
  releases: Releases
  builder: BuildRunner
  rehearse(cast: Cast): Promise<Rehearsal>
  /** Asks the update server. It has nothing to do with fleetd. */
  fleet(): Promise<GroupStatus>
  rollOut(version: string): Promise<void>
  readReport(): Promise<Report | undefined>
  writeReport(report: Report): Promise<void>
  freeBytes(): Promise<number>
  emptyCache(): Promise<void>
  note(line: string): void
  /** A planned restart or a person has stopped the run. */
  signal: AbortSignal
}
/** @deprecated Use `NightlyIo`. */
export type Works = NightlyIo

/** `again` asks for another try within the hour. A build or a rehearsal that has failed waits for the next night. */
export type Outcome = 'good' | 'again' | 'failed'

/** `RunState` is what a run has found at its start. The lists of releases are read again after each release. */
interface RunState {
  group: GroupStatus
  offered: string[]
  here: string[]
  loss: Report['warnings']
}

/** One bad source among 100 takes ten rounds. A search that needs more goes on in the next night. */
const ROUNDS_MAX = 16
/** A mirror that lacks a file for longer is not just being synchronised, and the other fixes stop waiting for it. */
const SYNC_MS_MAX = 6 * 3_600_000
/** A build with an empty cache takes 3.5 GB. With less, it would fill the disk of etcd and the apps. */
const BUILD_BYTES_MIN = 4e9
/** A check that finds a fix downloads all packages and unpacks the tools, which takes half of this. */
const CHECK_BYTES_MIN = 2e9
const DOING: Record<Step, string> = {
  sign: 'signing the channel',
  look: 'looking for fixes',
  build: 'building',
  rehearse: 'rehearsing',
  offer: 'starting the roll-out',
}

/** `runNight` tells of every failure in the report. @throws if the report cannot be read or written */
export async function runNight(order: Order, io: NightlyIo): Promise<Outcome> {
  // The channel comes first, since it must stay valid whatever else is broken, etcd included.
  const signing = await sign(io).catch((error: unknown) => ({ error }))
  const night = new Night(order, io, (await io.readReport()) ?? firstReport(order, Date.now()))
  try {
    night.begin()
    if (typeof signing !== 'string') throw signing.error
    await night.run(signing === 'doubtful')
    return await night.end(undefined)
  } catch (error) {
    if (io.signal.aborted) return await night.leave()
    // A bug must reach a person too.
    if (describeFailure(error) === undefined) io.note(`${(error as Error).stack ?? error}`)
    // The disk may have filled up during the run, and etcd needs it for the report.
    await makeRoom(io, CHECK_BYTES_MIN).catch(cause => io.note(`The cache stays: ${cause}`))
    return await night.end(describeFailure(error) ?? String(error))
  }
}

/** `makeRoom` empties the cache if less is free. It returns the bytes that are free then. */
async function makeRoom({ freeBytes, emptyCache }: NightlyIo, bytesMin: number): Promise<number> {
  if ((await freeBytes()) < bytesMin) await emptyCache()
  return await freeBytes()
}

class Night {
  readonly #order: Order
  readonly #io: NightlyIo
  #report: Report
  readonly #memory: Memory
  readonly #holds: Holds
  #step: Step = 'sign'
  /** A release of this run has passed. */
  #hasPassed = false

  constructor(order: Order, io: NightlyIo, report: Report) {
    this.#order = order
    this.#io = io
    const { shortWindow: _, ...rest } = report
    const { name: builder, patienceMs, shortWindow } = order
    this.#report = { ...rest, builder, patienceMs, ...(shortWindow && { shortWindow }) }
    this.#memory = { ...report.memory }
    this.#holds = new Holds(order, this.#memory, report.fixes, io.note)
  }

  /** A run that is cut off each time, as by a lack of memory, never reaches its own report. */
  begin(): void {
    const { running } = this.#report
    if (running === undefined) return
    const why = `the last run was cut off while ${DOING[running.step]}, by a restart or a lack of memory`
    this.#report = withFailure(this.#report, why, Date.now())
  }

  async run(doubtsClock: boolean): Promise<void> {
    const { releases, note } = this.#io
    const [offered, here] = [await releases.offered(), await releases.versions()]
    const loss = lossOf(this.#order.name, offered, here)
    for (const { what } of loss) note(`${what}.`)
    // The report tells of a loss before the channel forgets it.
    this.#report = withWarnings(this.#report, loss)
    await this.#needRoom(CHECK_BYTES_MIN)
    await this.#enter('look')
    const group = await this.#io.fleet()
    await this.#holds.learn(group, here, releases)
    const { pending } = this.#memory
    try {
      await this.#tryReleases({ group, offered, here, loss }, doubtsClock)
    } catch (error) {
      // The fixes that have passed tonight need not wait for the search that has broken off.
      const hasPassed = this.#hasPassed && this.#memory.pending !== pending
      if (hasPassed && !this.#io.signal.aborted) await this.#rollOut()
      throw error
    }
    await this.#enter('offer')
    await this.#rollOut()
  }

  /** A run that was stopped on purpose gives no alert. It has not ended either, so one that always is, is noticed. */
  async leave(): Promise<Outcome> {
    delete this.#report.running
    await this.#saveReport()
    return 'failed'
  }

  async end(why: string | undefined): Promise<Outcome> {
    const { running: _, failure, ...rest } = this.#report
    const report: Report = { ...rest, ranAt: Date.now(), hasRun: true }
    this.#report =
      why === undefined ? report : withFailure({ ...report, ...(failure && { failure }) }, why, Date.now())
    if (why !== undefined) this.#io.note(`${FAILURE}${why}`)
    await this.#saveReport()
    if (why === undefined) return 'good'
    return this.#step === 'build' || this.#step === 'rehearse' ? 'failed' : 'again'
  }

  /** Makes a release. If it fails, makes others without some of its uploads, until all that is good is offered. */
  async #tryReleases(state: RunState, doubtsClock: boolean): Promise<void> {
    const { releases, note } = this.#io
    for (let round = 0; ; round++) {
      const baseline = this.#holds.baselineOf(state.here, state.group)
      const before = await releases.contentsOf(baseline)
      const check = await this.#checkForFixes(before, doubtsClock && round === 0)
      if (await this.#holds.fallsBack(check, baseline, state.group, releases)) continue
      await this.#record(check, baseline, state)
      const newest = (await releases.offered()).at(-1)
      const known = [before, newest === baseline ? undefined : await releases.contentsOf(newest)]
      const isSame = known.some(one => one !== undefined && inputsOf(one) === inputsOf(check.contents))
      const isDue = (state.loss.length > 0 && !this.#hasPassed) || this.#holds.isDue
      const isLast = round >= ROUNDS_MAX
      if (!isLast && this.#holds.reconsiders(check)) continue
      if (isSame && !isDue && round === 0) note('Nothing has changed, so there is no release.')
      const failure =
        isLast || (isSame && !isDue) ? 'none' : await this.#release(check, baseline, state.group)
      if (failure === 'none' || !this.#holds.goesOn(check, before, failure)) {
        this.#report = withHeld(this.#report, this.#holds.holdsOf(check), Date.now())
        return
      }
      state.offered = await releases.offered()
      state.here = await releases.versions()
      await this.#enter('look')
    }
  }

  /** Writes what a check for fixes has found into the report, and deletes the releases that are spent. */
  async #record(
    check: FixCheck,
    baseline: string | undefined,
    { group, offered, here, loss }: RunState,
  ): Promise<void> {
    const { releases, note } = this.#io
    const { held = [], contents } = check
    for (const line of lookLines(check)) note(line)
    const fixes = nextFixes(this.#report, [...check.changes, ...held.flatMap(({ fix }) => fix ?? [])], {
      baseline,
      running: group.running,
      nowMs: Date.now(),
    })
    // These last until the end of the search or the next build, or an alert would close and open again.
    const lasting = this.#report.warnings.filter(({ key }) => /^(held|build)-/.test(key))
    const warnings = [...loss, ...check.warnings, ...warningsOnUnknown(this.#order.hold ?? [], contents)]
    this.#report = withWarnings({ ...this.#report, fixes, warnings: lasting }, warnings)
    this.#memory.seenAt = String(isStale(contents, Date.now()) ? contents.lock.date * 1000 : Date.now())
    const spent = spentOf(here, group)
    if (spent.length > 0 || offered.some(one => !here.includes(one))) await releases.offer(spent)
    await releases.forgetChanges()
    const refusal =
      whyDowngrade(this.#report, { orlop: this.#order.orlop, node: contents.node }, here) ??
      whyLostHold(this.#report, held, here)
    if (refusal !== undefined) throw new UserError(refusal)
    if (this.#memory.blocked === undefined) return
    // Another try within the hour would change nothing.
    this.#step = 'build'
    throw new UserError(this.#memory.blocked)
  }

  async #rollOut(): Promise<void> {
    const { releases, rollOut, note } = this.#io
    // A person may have paused the roll-out during the build, or taken it back.
    const group = await this.#io.fleet()
    const offered = await releases.offered()
    if (this.#holds.hasNewStop(group, offered)) return
    const target = targetOf(this.#memory, offered, group)
    if (target !== undefined && !this.#holds.isStopped(target)) {
      await rollOut(target)
      note(`The roll-out of ${target} has begun.`)
    }
    if (group.rollout?.state !== 'paused') delete this.#memory.pending
  }

  async #checkForFixes(baseline: Contents | undefined, doubtsClock: boolean): Promise<FixCheck> {
    const { releases, builder: runner } = this.#io
    const options: FixCheckOptions = {
      baseline,
      dateMin: Number(this.#memory.date ?? 0),
      holds: this.#holds.requests,
      holdsMissing:
        Date.now() - (this.#report.failure?.since ?? Infinity) > SYNC_MS_MAX ||
        (this.#report.held ?? []).some(({ cause }) => cause === 'files'),
    }
    return await (doubtsClock ? checkAndSign(this.#io, options) : releases.look(runner, options))
  }

  /** Returns how the release has failed, if a package may be to blame. */
  async #release(
    check: FixCheck,
    baseline: string | undefined,
    { running }: GroupStatus,
  ): Promise<Failed | undefined> {
    const { releases, builder: runner, note } = this.#io
    const { stamp, isQuick } = this.#order
    this.#step = 'build'
    if (this.#memory.rejected === this.#holds.inputsOf(check))
      throw new UserError(this.#memory.rejectedWhy ?? 'the rehearsal has failed')
    await this.#needRoom(BUILD_BYTES_MIN)
    await this.#enter('build')
    const offered = await releases.offered()
    const taken = [...running, ...(this.#report.release ? [this.#report.release.version] : [])]
    // Above a version that is not here, a release is made even of the same system.
    if (this.#holds.needsNewVersion) taken.push(nextVersion(offered.at(-1), Date.now()))
    let warnings: Report['warnings'] = []
    const options: MakeWish = { isQuick, packages: check, taken, onWarnings: found => (warnings = found) }
    try {
      const version = await releases.make(runner, options)
      if (offered.includes(version)) note(`The system is still that of ${version}.`)
      else {
        const verdict = await this.#rehearse(version, baseline, check)
        if (verdict.kind === 'failed') return { cause: 'rehearsal', detail: bounded(verdict.why) }
        await this.#offer(
          version,
          verdict.kind === 'skipped' ? bounded(verdict.why) : undefined,
          check,
          running,
        )
      }
    } catch (error) {
      // A build that has filled the disk says nothing about its packages.
      if (!(error instanceof BuildError) || (await this.#io.freeBytes()) < CHECK_BYTES_MIN) throw error
      return { cause: 'build', detail: bounded(error.detail) }
    } finally {
      await releases.dropDraft()
    }
    const others = this.#report.warnings.filter(({ key }) => !key.startsWith('build-'))
    this.#report = withWarnings({ ...this.#report, warnings: warnings.slice(0, WARNINGS_MAX) }, others)
    Object.assign(this.#memory, { stamp, recipe: recipeOf(this.#order) })
    this.#hasPassed = true
    return undefined
  }

  async #rehearse(next: string, former: string | undefined, check: FixCheck): Promise<Rehearsal> {
    if (this.#order.skipsRehearsal && this.#memory.stamp !== this.#order.stamp)
      return { kind: 'skipped', why: 'a person has said so' }
    if (former === undefined) return { kind: 'skipped', why: 'the builder has no former release' }
    await this.#enter('rehearse')
    return await this.#io.rehearse({ former, next, lock: check.contents.lock })
  }

  async #offer(
    version: string,
    unrehearsed: string | undefined,
    check: FixCheck,
    running: string[],
  ): Promise<void> {
    // The report goes first. If the run ends here, the draft is dropped, and the next run makes a release again.
    const fixes = releasedFixes(this.#report, check.changes, { release: version, running, nowMs: Date.now() })
    const release = { version, madeAt: Date.now(), ...(unrehearsed && { unrehearsed }) }
    const { lock, node } = check.contents
    const floors = { date: String(lock.date), node, ...memoryOfOrlop(this.#order.orlop) }
    Object.assign(this.#memory, { pending: version, ...floors })
    if (this.#holds.hasNewRecipe) this.#memory.recipeSince = version
    delete this.#memory.rejected
    delete this.#memory.rejectedWhy
    this.#report = { ...this.#report, fixes, release }
    await this.#enter('offer')
    await this.#io.releases.offer()
    this.#io.note(
      `Release ${version} is offered${unrehearsed ? `, without a rehearsal: ${unrehearsed}` : ''}.`,
    )
  }

  async #needRoom(bytesMin: number): Promise<void> {
    const free = await makeRoom(this.#io, bytesMin)
    if (free < bytesMin)
      throw new UserError(
        `the disk of ${this.#order.name} has ${gigabytes(free)} free, and a build needs ${gigabytes(BUILD_BYTES_MIN)}`,
        'make room',
      )
  }

  async #enter(step: Step): Promise<void> {
    this.#io.signal.throwIfAborted()
    this.#step = step
    this.#report = { ...this.#report, running: { step, since: Date.now() } }
    await this.#saveReport()
  }

  #saveReport(): Promise<void> {
    return this.#io.writeReport({ ...this.#report, memory: { ...this.#memory } })
  }
}
