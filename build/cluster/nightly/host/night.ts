// One nightly run: docs/builder.md, "A night". Each step may be cut off, and the next run goes on from what it finds.

import { describeFailure, UserError } from '#lib/errors.ts'
import { type Report, type Step, WARNINGS_MAX } from '#lib/fixes/report.ts'
import { type Contents, inputsOf } from '../../../refresh/compare.ts'
import { type Look, type LookWish, lookLines } from '../../../refresh/host/look.ts'
import type { Cast, Rehearsal } from '../../../refresh/host/rehearse.ts'
import { isStale } from '../../../refresh/warnings.ts'
import { FAILURE } from '../../builder/job.ts'
import { gigabytes } from '../../disks.ts'
import { BuildError, type Builder } from '../../host/builders.ts'
import type { MakeWish, Releases } from '../../host/releases.ts'
import { firstReport, memoryOfOrlop, type Order, recipeOf } from '../../order.ts'
import { nextVersion } from '../../versions.ts'
import {
  bounded,
  type Fleet,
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
import { lookAndSign, sign } from './sign.ts'

/** `Works` is all that a run uses. */
export interface Works {
  releases: Releases
  builder: Builder
  rehearse(cast: Cast): Promise<Rehearsal>
  fleet(): Promise<Fleet>
  rollOut(version: string): Promise<void>
  readReport(): Promise<Report | undefined>
  writeReport(report: Report): Promise<void>
  freeBytes(): Promise<number>
  emptyCache(): Promise<void>
  note(line: string): void
  /** A planned restart or a person has stopped the run. */
  signal: AbortSignal
}

/** `again` asks for another try within the hour. A build or a rehearsal that has failed waits for the next night. */
export type Outcome = 'good' | 'again' | 'failed'

/** `Scene` is what a run has found at its start. The lists of releases are read again after each release. */
interface Scene {
  fleet: Fleet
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
/** A look that finds a fix downloads all packages and unpacks the tools, which takes half of this. */
const LOOK_BYTES_MIN = 2e9
const DOING: Record<Step, string> = {
  sign: 'signing the channel',
  look: 'looking for fixes',
  build: 'building',
  rehearse: 'rehearsing',
  offer: 'starting the roll-out',
}

/** `runNight` tells of every failure in the report. @throws if the report cannot be read or written */
export async function runNight(order: Order, works: Works): Promise<Outcome> {
  // The channel comes first, since it must stay valid whatever else is broken, etcd included.
  const signing = await sign(works).catch((error: unknown) => ({ error }))
  const night = new Night(order, works, (await works.readReport()) ?? firstReport(order, Date.now()))
  try {
    night.begin()
    if (typeof signing !== 'string') throw signing.error
    await night.run(signing === 'doubtful')
    return await night.end(undefined)
  } catch (error) {
    if (works.signal.aborted) return await night.leave()
    // A bug must reach a person too.
    if (describeFailure(error) === undefined) works.note(`${(error as Error).stack ?? error}`)
    // The disk may have filled up during the run, and etcd needs it for the report.
    await makeRoom(works, LOOK_BYTES_MIN).catch(cause => works.note(`The cache stays: ${cause}`))
    return await night.end(describeFailure(error) ?? String(error))
  }
}

/** `makeRoom` empties the cache if less is free. It returns the bytes that are free then. */
async function makeRoom({ freeBytes, emptyCache }: Works, bytesMin: number): Promise<number> {
  if ((await freeBytes()) < bytesMin) await emptyCache()
  return await freeBytes()
}

class Night {
  readonly #order: Order
  readonly #works: Works
  #report: Report
  readonly #memory: Memory
  readonly #holds: Holds
  #step: Step = 'sign'
  /** A release of this run has passed. */
  #hasPassed = false

  constructor(order: Order, works: Works, report: Report) {
    this.#order = order
    this.#works = works
    const { shortWindow: _, ...rest } = report
    const { name: builder, patienceMs, shortWindow } = order
    this.#report = { ...rest, builder, patienceMs, ...(shortWindow && { shortWindow }) }
    this.#memory = { ...report.memory }
    this.#holds = new Holds(order, this.#memory, report.fixes, works.note)
  }

  /** A run that is cut off each time, as by a lack of memory, never reaches its own report. */
  begin(): void {
    const { running } = this.#report
    if (running === undefined) return
    const why = `the last run was cut off while ${DOING[running.step]}, by a restart or a lack of memory`
    this.#report = withFailure(this.#report, why, Date.now())
  }

  async run(doubtsClock: boolean): Promise<void> {
    const { releases, note } = this.#works
    const [offered, here] = [await releases.offered(), await releases.versions()]
    const loss = lossOf(this.#order.name, offered, here)
    for (const { what } of loss) note(`${what}.`)
    // The report tells of a loss before the channel forgets it.
    this.#report = withWarnings(this.#report, loss)
    await this.#needRoom(LOOK_BYTES_MIN)
    await this.#enter('look')
    const fleet = await this.#works.fleet()
    await this.#holds.learn(fleet, here, releases)
    const { pending } = this.#memory
    try {
      await this.#tryReleases({ fleet, offered, here, loss }, doubtsClock)
    } catch (error) {
      // The fixes that have passed tonight need not wait for the search that has broken off.
      const hasPassed = this.#hasPassed && this.#memory.pending !== pending
      if (hasPassed && !this.#works.signal.aborted) await this.#rollOut()
      throw error
    }
    await this.#enter('offer')
    await this.#rollOut()
  }

  /** A run that was stopped on purpose gives no alert. It has not ended either, so one that always is, is noticed. */
  async leave(): Promise<Outcome> {
    delete this.#report.running
    await this.#tell()
    return 'failed'
  }

  async end(why: string | undefined): Promise<Outcome> {
    const { running: _, failure, ...rest } = this.#report
    const report: Report = { ...rest, ranAt: Date.now(), hasRun: true }
    this.#report =
      why === undefined ? report : withFailure({ ...report, ...(failure && { failure }) }, why, Date.now())
    if (why !== undefined) this.#works.note(`${FAILURE}${why}`)
    await this.#tell()
    if (why === undefined) return 'good'
    return this.#step === 'build' || this.#step === 'rehearse' ? 'failed' : 'again'
  }

  /** Makes a release. If it fails, makes others without some of its uploads, until all that is good is offered. */
  async #tryReleases(scene: Scene, doubtsClock: boolean): Promise<void> {
    const { releases, note } = this.#works
    for (let round = 0; ; round++) {
      const baseline = this.#holds.baselineOf(scene.here, scene.fleet)
      const before = await releases.contentsOf(baseline)
      const look = await this.#look(before, doubtsClock && round === 0)
      if (await this.#holds.retreats(look, baseline, scene.fleet, releases)) continue
      await this.#record(look, baseline, scene)
      const newest = (await releases.offered()).at(-1)
      const known = [before, newest === baseline ? undefined : await releases.contentsOf(newest)]
      const isSame = known.some(one => one !== undefined && inputsOf(one) === inputsOf(look.contents))
      const isDue = (scene.loss.length > 0 && !this.#hasPassed) || this.#holds.isDue
      const isLast = round >= ROUNDS_MAX
      if (!isLast && this.#holds.reconsiders(look)) continue
      if (isSame && !isDue && round === 0) note('Nothing has changed, so there is no release.')
      const failure = isLast || (isSame && !isDue) ? 'none' : await this.#release(look, baseline, scene.fleet)
      if (failure === 'none' || !this.#holds.goesOn(look, before, failure)) {
        this.#report = withHeld(this.#report, this.#holds.holdsOf(look), Date.now())
        return
      }
      scene.offered = await releases.offered()
      scene.here = await releases.versions()
      await this.#enter('look')
    }
  }

  /** Writes what a look has found into the report, and deletes the releases that are spent. */
  async #record(
    look: Look,
    baseline: string | undefined,
    { fleet, offered, here, loss }: Scene,
  ): Promise<void> {
    const { releases, note } = this.#works
    const { held = [], contents } = look
    for (const line of lookLines(look)) note(line)
    const fixes = nextFixes(this.#report, [...look.changes, ...held.flatMap(({ fix }) => fix ?? [])], {
      baseline,
      running: fleet.running,
      nowMs: Date.now(),
    })
    // These last until the end of the search or the next build, or an alert would close and open again.
    const lasting = this.#report.warnings.filter(({ key }) => /^(held|build)-/.test(key))
    const warnings = [...loss, ...look.warnings, ...warningsOnUnknown(this.#order.hold ?? [], contents)]
    this.#report = withWarnings({ ...this.#report, fixes, warnings: lasting }, warnings)
    this.#memory.seenAt = String(isStale(contents, Date.now()) ? contents.lock.date * 1000 : Date.now())
    const spent = spentOf(here, fleet)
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
    const { releases, rollOut, note } = this.#works
    // A person may have paused the roll-out during the build, or taken it back.
    const fleet = await this.#works.fleet()
    const offered = await releases.offered()
    if (this.#holds.hasNewStop(fleet, offered)) return
    const target = targetOf(this.#memory, offered, fleet)
    if (target !== undefined && !this.#holds.isStopped(target)) {
      await rollOut(target)
      note(`The roll-out of ${target} has begun.`)
    }
    if (fleet.rollout?.state !== 'paused') delete this.#memory.pending
  }

  async #look(baseline: Contents | undefined, doubtsClock: boolean): Promise<Look> {
    const { releases, builder } = this.#works
    const wish: LookWish = {
      baseline,
      dateMin: Number(this.#memory.date ?? 0),
      holds: this.#holds.wishes,
      holdsMissing:
        Date.now() - (this.#report.failure?.since ?? Infinity) > SYNC_MS_MAX ||
        (this.#report.held ?? []).some(({ cause }) => cause === 'files'),
    }
    return await (doubtsClock ? lookAndSign(this.#works, wish) : releases.look(builder, wish))
  }

  /** Returns how the release has failed, if a package may be to blame. */
  async #release(look: Look, baseline: string | undefined, { running }: Fleet): Promise<Failed | undefined> {
    const { releases, builder, note } = this.#works
    const { stamp, isQuick } = this.#order
    this.#step = 'build'
    if (this.#memory.rejected === this.#holds.inputsOf(look))
      throw new UserError(this.#memory.rejectedWhy ?? 'the rehearsal has failed')
    await this.#needRoom(BUILD_BYTES_MIN)
    await this.#enter('build')
    const offered = await releases.offered()
    const taken = [...running, ...(this.#report.release ? [this.#report.release.version] : [])]
    // Above a version that is not here, a release is made even of the same system.
    if (this.#holds.needsNewVersion) taken.push(nextVersion(offered.at(-1), Date.now()))
    let warnings: Report['warnings'] = []
    const wish: MakeWish = { isQuick, packages: look, taken, onWarnings: found => (warnings = found) }
    try {
      const version = await releases.make(builder, wish)
      if (offered.includes(version)) note(`The system is still that of ${version}.`)
      else {
        const verdict = await this.#rehearse(version, baseline, look)
        if (verdict.kind === 'failed') return { cause: 'rehearsal', detail: bounded(verdict.why) }
        await this.#offer(
          version,
          verdict.kind === 'skipped' ? bounded(verdict.why) : undefined,
          look,
          running,
        )
      }
    } catch (error) {
      // A build that has filled the disk says nothing about its packages.
      if (!(error instanceof BuildError) || (await this.#works.freeBytes()) < LOOK_BYTES_MIN) throw error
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

  async #rehearse(next: string, former: string | undefined, look: Look): Promise<Rehearsal> {
    if (this.#order.skipsRehearsal && this.#memory.stamp !== this.#order.stamp)
      return { kind: 'skipped', why: 'a person has said so' }
    if (former === undefined) return { kind: 'skipped', why: 'the builder has no former release' }
    await this.#enter('rehearse')
    return await this.#works.rehearse({ former, next, lock: look.contents.lock })
  }

  async #offer(
    version: string,
    unrehearsed: string | undefined,
    look: Look,
    running: string[],
  ): Promise<void> {
    // The report goes first. If the run ends here, the draft is dropped, and the next run makes a release again.
    const fixes = releasedFixes(this.#report, look.changes, { release: version, running, nowMs: Date.now() })
    const release = { version, madeAt: Date.now(), ...(unrehearsed && { unrehearsed }) }
    const { lock, node } = look.contents
    const floors = { date: String(lock.date), node, ...memoryOfOrlop(this.#order.orlop) }
    Object.assign(this.#memory, { pending: version, ...floors })
    if (this.#holds.hasNewRecipe) this.#memory.recipeSince = version
    delete this.#memory.rejected
    delete this.#memory.rejectedWhy
    this.#report = { ...this.#report, fixes, release }
    await this.#enter('offer')
    await this.#works.releases.offer()
    this.#works.note(
      `Release ${version} is offered${unrehearsed ? `, without a rehearsal: ${unrehearsed}` : ''}.`,
    )
  }

  async #needRoom(bytesMin: number): Promise<void> {
    const free = await makeRoom(this.#works, bytesMin)
    if (free < bytesMin)
      throw new UserError(
        `the disk of ${this.#order.name} has ${gigabytes(free)} free, and a build needs ${gigabytes(BUILD_BYTES_MIN)}`,
        'make room',
      )
  }

  async #enter(step: Step): Promise<void> {
    this.#works.signal.throwIfAborted()
    this.#step = step
    this.#report = { ...this.#report, running: { step, since: Date.now() } }
    await this.#tell()
  }

  #tell(): Promise<void> {
    return this.#works.writeReport({ ...this.#report, memory: { ...this.#memory } })
  }
}
