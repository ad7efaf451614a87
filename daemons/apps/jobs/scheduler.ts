import { type JobDecision, nextForJob } from '#lib/apps/jobs/next.ts'
import type { JobRecord, Run } from '#lib/apps/jobs/record.ts'
import { RUN_BEGINS } from '#lib/apps/jobs/shapes.ts'
import { outcomeText, runName } from '#lib/apps/jobs/status.ts'
import { FIRST_RUN_INDEX, instanceOf } from '#lib/apps/names.ts'
import { describeFailure } from '#lib/errors.ts'
import type { Clock } from '#lib/time/clock.ts'
import { Wakeup } from '#lib/time/wakeup.ts'
import type { AppStore } from '../store/store.ts'
import type { Fleet } from '../world.ts'
import type { JobStore, Stored } from './store.ts'

/** No event tells of the lease, of a deadline, or of a clock that is set. */
const TICK_MS = 5_000
const IDLE_MS = 60_000
const RETRY_MS = 3_000
/** Fifty jobs may be due at one time, and other requests to fleet must still find a connection. */
const BUSY_MAX = 6
/** One job then gives the others a turn. */
const STEPS_MAX = 10
const FAILURE_LINES = 10

export interface SchedulerOptions {
  store: Pick<AppStore, 'apps' | 'unreadable' | 'wasUndeployed' | 'onChange'>
  jobs: JobStore
  fleet: Fleet
  /** It only saves work: each write is conditional, and each run is claimed. */
  isLeading(): boolean
  /** Returns undefined until that is known. */
  isTrial(): boolean | undefined
  clock: Clock
  /** The wall clock, which may be set. */
  now(): number
  log(line: string): void
}

/** `Scheduler` begins the runs of all jobs and records their ends, while this machine leads the roll-outs. */
export class Scheduler {
  readonly #options: SchedulerOptions
  readonly #wakeup = new Wakeup()
  /** Both by `APP/JOB`. */
  readonly #busy = new Set<string>()
  readonly #troubles = new Map<string, string>()

  constructor(options: SchedulerOptions) {
    this.#options = options
  }

  async run(signal: AbortSignal): Promise<void> {
    const { store, jobs, fleet, clock } = this.#options
    const subscriptions = [store, jobs, fleet].map(source => source.onChange(() => this.#wakeup.request()))
    while (!signal.aborted) await this.#wakeup.wait(clock, this.#reconcile(signal), signal)
    for (const end of subscriptions) end()
  }

  /** Returns the time until the next poll. */
  #reconcile(signal: AbortSignal): number {
    const { jobs, isLeading, now } = this.#options
    const names = this.#names()
    if (names.size === 0) return IDLE_MS
    jobs.follow()
    let waitMs = TICK_MS
    if (!isLeading() || !jobs.isFresh) return waitMs
    for (const name of names.difference(this.#busy)) {
      const [app = '', job = ''] = name.split('/')
      const record = jobs.recordOf(app, job)
      if (record === 'unreadable') continue
      try {
        const decision = this.#decide(app, job, record)
        if (decision.kind !== 'wait') this.#begin(name, signal, () => this.#advance(app, job))
        else if (decision.until !== undefined) waitMs = Math.min(waitMs, decision.until - now())
      } catch (error) {
        this.#begin(name, signal, () => Promise.reject(error))
      }
    }
    return Math.max(1, waitMs)
  }

  /** Names the jobs that are in a revision, have a record, or have a unit. */
  #names(): Set<string> {
    const { store, jobs, fleet } = this.#options
    const names = new Set(jobs.names())
    for (const { name, revisions } of store.apps()?.values() ?? [])
      for (const revision of revisions.values())
        for (const job of revision.jobs ?? []) names.add(`${name}/${job.name}`)
    for (const unit of fleet.view()?.units.keys() ?? []) {
      const { app, service, index = 0 } = instanceOf(unit) ?? {}
      if (index >= FIRST_RUN_INDEX) names.add(`${app}/${service}`)
    }
    return names
  }

  #decide(appName: string, name: string, record: JobRecord | undefined): JobDecision {
    const { store, fleet, isLeading, now } = this.#options
    const [apps, view, isTrial] = [store.apps(), fleet.view(), this.#options.isTrial()]
    const isKnown = apps !== undefined && view !== undefined && isTrial !== undefined
    if (!isKnown || !isLeading() || store.unreadable().has(appName)) return { kind: 'wait' }
    const app = apps.get(appName)
    // An app that etcd has lost keeps its runs and records, as it keeps its services.
    if (app === undefined && !store.wasUndeployed(appName)) return { kind: 'wait' }
    return nextForJob(record, { app, appName, name, view, isTrial, now: now() })
  }

  #begin(name: string, signal: AbortSignal, work: () => Promise<void>): void {
    if (this.#busy.size >= BUSY_MAX) return
    const { clock, log } = this.#options
    this.#busy.add(name)
    const complain = async (error: unknown): Promise<void> => {
      const line = describeFailure(error) ?? String((error as Error)?.stack ?? error)
      if (this.#troubles.get(name) !== line && !signal.aborted) log(`${name}: ${line}`)
      this.#troubles.set(name, line)
      await clock.sleep(RETRY_MS, signal)
    }
    void work()
      .then(() => void this.#troubles.delete(name), complain)
      .then(() => {
        this.#busy.delete(name)
        this.#wakeup.request()
      })
  }

  /** The copy may lag, and would then take the unit of a new run for one that is left over. So this reads for itself. */
  async #advance(app: string, job: string): Promise<void> {
    const { jobs, fleet, now, log } = this.#options
    let stored: Stored | undefined
    for (let step = 0; step < STEPS_MAX; step++) {
      stored ??= await jobs.read(app, job)
      const { record, index }: Stored = stored
      const decision = this.#decide(app, job, record)
      if (decision.kind === 'wait') return
      if (decision.kind === 'forget') return await jobs.remove(app, job, index)
      if (decision.kind !== 'write') {
        await (decision.kind === 'launch'
          ? fleet.launch(decision.unit, decision.text)
          : fleet.destroy(decision.unit))
        stored = undefined
        continue
      }
      const isNew = (run: Run | undefined): run is Run => run !== undefined && !record?.past.includes(run)
      const { failure, past } = decision.record
      const lines =
        failure !== record?.failure && failure?.state === 'failed' ? await this.#linesOf(failure) : []
      stored = await jobs.write(
        app,
        job,
        lines.length > 0 ? { ...decision.record, failure: { ...failure!, lines } } : decision.record,
        index,
      )
      // The record has only the last runs, and the journal of the leaders has all.
      for (const run of stored ? past.filter(isNew) : [])
        log(`${app}: ${job}, ${runName(run, 0)}: ${outcomeText(run, now())}`)
    }
  }

  /** A unit's journal also has the lines of its earlier runs. */
  async #linesOf({ unit, machine, startedAt }: Run): Promise<string[]> {
    if (!machine?.id) return []
    const lines = await this.#options.fleet.lastLines(unit!, machine.id, FAILURE_LINES).catch(() => [])
    return startedAt === undefined
      ? lines.slice(-1)
      : lines.slice(lines.findLastIndex(line => line.startsWith(RUN_BEGINS)) + 1)
  }
}
