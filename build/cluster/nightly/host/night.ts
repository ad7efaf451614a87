// One nightly run: docs/builder.md, "A night". Each step may be cut off, and the next run goes on from what it finds.

import { describeFailure, errorCode, UserError } from '#lib/errors.ts'
import type { Report, Step } from '#lib/fixes/report.ts'
import { inputsOf } from '../../../refresh/compare.ts'
import { type Look, lookLines } from '../../../refresh/host/look.ts'
import type { Cast, Rehearsal } from '../../../refresh/host/rehearse.ts'
import { isStale } from '../../../refresh/warnings.ts'
import { isFuture } from '../../../release/clock.ts'
import { timeText } from '../../../release/time.ts'
import { FAILURE } from '../../builder/job.ts'
import { gigabytes } from '../../disks.ts'
import type { Builder } from '../../host/builders.ts'
import type { Releases } from '../../host/releases.ts'
import { firstReport, memoryOfOrlop, type Order } from '../../order.ts'
import {
  baselineOf,
  bounded,
  doubtsClock,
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

async function sign({ releases, emptyCache }: Works): Promise<'signed' | 'doubtful'> {
  await releases.dropDraft()
  if (doubtsClock(await releases.channel(), Date.now())) return 'doubtful'
  await releases.prolong().catch(async (error: unknown) => {
    if (errorCode(error) !== 'ENOSPC') throw error
    await emptyCache()
    await releases.prolong()
  })
  return 'signed'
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
  #step: Step = 'sign'

  constructor(order: Order, works: Works, report: Report) {
    this.#order = order
    this.#works = works
    this.#report = { ...report, builder: order.name, patienceMs: order.patienceMs }
    this.#memory = { ...report.memory }
  }

  /** A run that is cut off each time, as by a lack of memory, never reaches its own report. */
  begin(): void {
    const { running } = this.#report
    if (running === undefined) return
    const why = `the last run was cut off while ${DOING[running.step]}, by a restart or a lack of memory`
    this.#report = withFailure(this.#report, why, Date.now())
  }

  async run(doubtsClock: boolean): Promise<void> {
    const { releases, rollOut, note } = this.#works
    const [offered, here] = [await releases.offered(), await releases.versions()]
    const loss = lossOf(this.#order.name, offered, here)
    for (const { what } of loss) note(`${what}.`)
    // The report tells of a loss before the channel forgets it.
    this.#report = withWarnings(this.#report, loss)
    await this.#needRoom(LOOK_BYTES_MIN)
    await this.#enter('look')
    const fleet = await this.#works.fleet()
    const baseline = baselineOf(here, fleet)
    const look = await this.#look(baseline, doubtsClock)
    for (const line of lookLines(look)) note(line)
    const fixes = nextFixes(this.#report, look.changes, {
      baseline,
      running: fleet.running,
      nowMs: Date.now(),
    })
    this.#report = withWarnings({ ...this.#report, fixes, warnings: [] }, [...loss, ...look.warnings])
    this.#memory.seenAt = String(
      isStale(look.contents, Date.now()) ? look.contents.lock.date * 1000 : Date.now(),
    )
    const spent = spentOf(here, fleet)
    if (spent.length > 0 || offered.some(one => !here.includes(one))) await releases.offer(spent)
    await releases.forgetChanges()
    const downgrade = whyDowngrade(this.#report, { orlop: this.#order.orlop, node: look.contents.node }, here)
    if (downgrade !== undefined) throw new UserError(downgrade)

    const last = await releases.contentsOf((await releases.offered()).at(-1))
    const isSame = last !== undefined && inputsOf(last) === inputsOf(look.contents)
    if (isSame && loss.length === 0 && this.#memory.stamp === this.#order.stamp)
      note('Nothing has changed, so there is no release.')
    else await this.#release(look, baseline, fleet)

    await this.#enter('offer')
    // A person may have paused the roll-out during the build.
    const now = await this.#works.fleet()
    const target = targetOf(this.#memory, await releases.offered(), now)
    if (target !== undefined) {
      await rollOut(target)
      note(`The roll-out of ${target} has begun.`)
    }
    if (now.rollout?.state !== 'paused') delete this.#memory.pending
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

  async #look(baseline: string | undefined, doubtsClock: boolean): Promise<Look> {
    const { releases, builder } = this.#works
    const wish = { baseline: await releases.contentsOf(baseline), dateMin: Number(this.#memory.date ?? 0) }
    if (!doubtsClock) return await releases.look(builder, wish)
    const { created } = (await releases.channel())!
    const doubt = (why: string) =>
      new UserError(
        `the clock says ${timeText(Date.now())}, the channel was signed on ${created}, and ${why}`,
      )
    const look = await releases.look(builder, wish).catch((error: unknown) => {
      throw doubt(`the mirror does not confirm the date: ${describeFailure(error) ?? error}`)
    })
    const indexMs = look.contents.lock.date * 1000
    if (isStale(look.contents, Date.now()) || isFuture(indexMs, Date.now()))
      throw doubt(`Debian's index is of ${timeText(indexMs)}; set the clock`)
    await releases.prolong(true)
    return look
  }

  async #release(look: Look, baseline: string | undefined, { running }: Fleet): Promise<void> {
    const { releases, builder, note } = this.#works
    const { stamp, isQuick } = this.#order
    const inputs = `${inputsOf(look.contents)} ${stamp}`
    this.#step = 'build'
    if (this.#memory.rejected === inputs)
      throw new UserError(this.#memory.rejectedWhy ?? 'the rehearsal has failed')
    await this.#needRoom(BUILD_BYTES_MIN)
    await this.#enter('build')
    const offered = await releases.offered()
    const taken = [...running, ...(this.#report.release ? [this.#report.release.version] : [])]
    try {
      const version = await releases.make(builder, { isQuick, packages: look, taken })
      if (offered.includes(version)) note(`The system is still that of ${version}.`)
      else await this.#offer(version, await this.#rehearse(version, baseline, look, inputs), look, running)
    } finally {
      await releases.dropDraft()
    }
    this.#memory.stamp = stamp
  }

  /** Returns why the release was not rehearsed, or undefined if it has passed. */
  async #rehearse(next: string, former: string | undefined, look: Look, inputs: string) {
    if (this.#order.skipsRehearsal && this.#memory.stamp !== this.#order.stamp) return 'a person has said so'
    if (former === undefined) return 'the builder has no former release'
    await this.#enter('rehearse')
    const verdict = await this.#works.rehearse({ former, next, lock: look.contents.lock })
    if (verdict.kind !== 'failed') return verdict.kind === 'skipped' ? bounded(verdict.why) : undefined
    const sources = look.changes.map(({ source }) => source).join(', ')
    const why = bounded(
      `the rehearsal has stopped the new release: ${verdict.why}${sources && `. It changes ${sources}`}`,
    )
    Object.assign(this.#memory, { rejected: inputs, rejectedWhy: why })
    throw new UserError(why)
  }

  async #offer(
    version: string,
    unrehearsed: string | undefined,
    look: Look,
    running: string[],
  ): Promise<void> {
    // The report goes first. If the run ends here, the draft is dropped, and the next run makes a release again.
    const fixes = releasedFixes(this.#report, look.changes, { release: version, running })
    const release = { version, madeAt: Date.now(), ...(unrehearsed && { unrehearsed }) }
    const { lock, node } = look.contents
    const floors = { date: String(lock.date), node, ...memoryOfOrlop(this.#order.orlop) }
    Object.assign(this.#memory, { pending: version, ...floors })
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
