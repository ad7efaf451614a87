// The machines of ../sim with jobs. fleet, the stores, the leader, the scheduler and the claim are real.

import type { JobRecord, Run } from '#lib/apps/jobs/record.ts'
import { decodeRecord } from '#lib/apps/jobs/record.ts'
import { FIRST_RUN_INDEX, instanceOf } from '#lib/apps/names.ts'
import { headForDeploy } from '#lib/apps/rollout/begin.ts'
import type { AppState, FleetView } from '#lib/apps/rollout/view.ts'
import { UserError } from '#lib/errors.ts'
import { claimRun } from '../../../daemons/apps/jobs/claim.ts'
import { Scheduler } from '../../../daemons/apps/jobs/scheduler.ts'
import { JobStore } from '../../../daemons/apps/jobs/store.ts'
import { AppStore, StoreAway } from '../../../daemons/apps/store/store.ts'
import { revisionOf, type Services } from '../../lib/apps/revisions.ts'
import { Random } from '../../sim/world/random.ts'
import { AppSystemd } from '../sim/systemd.ts'
import { type Host, World } from '../sim/world.ts'

export const APP = 'shop'
/** As in appctl. */
const [TRIES_MAX, RETRY_MS] = [30, 2_000]
const NOBODY = { starts() {}, passed() {}, stops() {} }

/** `Start` is a container of a job that was started. */
export interface Start {
  job: string
  time: number | undefined
  machine: string
  at: number
  endedAt?: number
}

/** `JobWorld` keeps what really ran, and all that the records have ever said. */
export class JobWorld {
  readonly world: World
  readonly random: Random
  readonly starts: Start[] = []
  readonly trace: string[] = []
  /** By job and time, the last word of the record. */
  readonly accounts = new Map<string, Run>()
  /** By machine, how far its wall clock is ahead. */
  readonly skews = new Map<string, number>()
  /** It is called before each write of an appd, to a job's record or to fleet. */
  onStep: (host: Host) => void = () => {}
  /** Gives the length of a run, and its exit status. */
  behaviour: (job: string) => { ms: number; status: number } = () => ({ ms: 5_000, status: 0 })
  isTrial = false
  readonly #stores = new Map<string, { jobs: JobStore; signal: AbortSignal; isLeading(): boolean }>()
  readonly #client: { apps: AppStore; jobs: JobStore }
  readonly #jobs = new Set<string>()

  constructor(seed: number, machines = 3) {
    this.random = new Random(seed)
    const log = (line: string): void => void this.trace.push(`${new Date(this.now).toJSON()} ${line}`)
    const world = new World(this.random.stream('world'), log)
    this.world = world
    const { etcd, clock } = world.fleet
    const { keys } = etcd.connect('client').client
    const jobs = new JobStore({ keys, clock, signal: AbortSignal.abort() })
    this.#client = { apps: new AppStore({ keys, clock, log }), jobs }
    etcd.observer = {
      asked: (client, wanted) => {
        const host = world.hosts.get(client.replace('appd ', ''))
        const path = wanted.kind === 'write' && 'path' in wanted.operation ? wanted.operation.path : ''
        if (host !== undefined && path.includes('/_orlop/jobs/')) this.onStep(host)
        this.#account()
      },
      ...{ changed() {}, heard() {}, answered() {}, wiped() {} },
    }
    world.open(machines, {
      ...{ witnessOf: () => NOBODY, makes() {}, deletes() {} },
      acts: host => this.onStep(host),
      systemdOf: id => new JobSystemd(this, id),
      partOf: ({ machine: { id, clock } }, { keys, store, fleet, leader, signal }) => {
        const [jobs, isLeading] = [new JobStore({ keys, clock, signal }), () => leader.isLeading]
        this.#stores.set(id, { jobs, signal, isLeading })
        const own = {
          now: () => this.timeOn(id),
          isTrial: () => this.isTrial,
          log: (line: string) => log(`${id}: ${line}`),
        }
        return new Scheduler({ store, jobs, fleet, clock, isLeading, ...own })
      },
    })
  }

  get now(): number {
    return this.world.now
  }

  get leader(): Host | undefined {
    return this.world.hosts
      .values()
      .find(({ machine, appd }) => appd && this.#stores.get(machine.id)!.isLeading())
  }

  timeOn(machine: string): number {
    return this.now + (this.skews.get(machine) ?? 0)
  }

  record(job: string): JobRecord | undefined {
    return decodeRecord(this.world.fleet.etcd.peek(`/_orlop/jobs/${APP}/${job}`) ?? '')
  }

  /** Does what `appctl claim` does. Returns undefined for a refusal. */
  async claim(id: string, unit: string, token: string, isAlive: () => boolean): Promise<Run | undefined> {
    const { clock } = this.world.fleet
    for (let tries = 0; tries < TRIES_MAX && isAlive(); tries++, await clock.sleep(RETRY_MS)) {
      const { jobs, signal } = this.#stores.get(id)!
      if (signal.aborted) continue
      const create = () => clock.sleep(this.random.between(100, 3_000))
      try {
        const run = await claimRun(
          jobs,
          { unit, machine: { id, name: id }, token },
          () => this.timeOn(id),
          create,
        )
        // An appd that has died has not answered.
        if (!signal.aborted) return run
      } catch (error) {
        if (!(error instanceof UserError)) throw error
        if (!(error instanceof StoreAway)) break
      }
    }
    return undefined
  }

  /** Changes the app's head, as a command does. */
  async command(
    headOf: (app: AppState | undefined, view: FleetView) => Parameters<AppStore['write']>[2],
    revision?: Parameters<AppStore['write']>[3],
  ): Promise<void> {
    const { apps } = this.#client
    const { appd } =
      this.world.hosts.values().find(({ appd, illUntil }) => appd && illUntil <= this.now) ?? {}
    if (appd === undefined) throw new UserError('no machine answers')
    const give = async (): Promise<void> => {
      const [app, view] = [await apps.read(APP), await appd.fleet.list()]
      await apps.write(APP, app, headOf(app, view), revision)
    }
    await this.world.fleet.pass(give())
  }

  app(): Promise<AppState | undefined> {
    return this.world.fleet.pass(this.#client.apps.read(APP))
  }

  /** Begins a roll-out. A job without an image gets one. */
  async deploy(services: Services, jobs: Services): Promise<void> {
    for (const name of Object.keys(jobs)) this.#jobs.add(name)
    const old = await this.app()
    const whole = Object.entries(jobs).map(([name, job]) => [name, { image: `${name}:1`, ...job }])
    const running = old?.revisions.get(old.head.good)
    const options = { number: (old?.head.last ?? 0) + 1, running, top: { jobs: Object.fromEntries(whole) } }
    const revision = revisionOf(services, options)
    await this.command((app, view) => headForDeploy(app, revision, view), revision)
  }

  /** Changes a record, as `run`, `stop` and `start` do. */
  order(job: string, changed: (record: JobRecord, now: number) => JobRecord): Promise<void> {
    return this.world.fleet.pass(this.#client.jobs.change(APP, job, record => changed(record, this.now)))
  }

  /** Lets time pass, second by second, until the condition holds. Returns false after `maxMs`. */
  async until(holds: () => unknown, maxMs: number, tick?: () => Promise<void>): Promise<boolean> {
    for (const end = this.now + maxMs; !holds(); await tick?.()) {
      if (this.now >= end) return false
      await this.world.fleet.clock.advance(1_000)
      if (this.world.failure !== undefined) throw this.world.failure
    }
    return true
  }

  async pass(ms: number, tick?: () => Promise<void>): Promise<void> {
    await this.until(() => false, ms, tick)
  }

  /** Names each time that ran twice, and each minute of a job between two moments of which the record tells no truth. */
  mistakes(job: string, from: number, to: number): string[] {
    this.#account()
    const starts = Map.groupBy(
      this.starts.filter(one => one.job === job && one.time),
      ({ time }) => time!,
    )
    const found = [...starts].flatMap(([time, all]) => (all.length > 1 ? `twice: ${job} ${time}` : []))
    for (let time = Math.ceil(from / 60_000) * 60_000; time <= to; time += 60_000) {
      const [state, [start] = []] = [this.accounts.get(`${job} ${time}`)?.state, starts.get(time)]
      if (state === undefined) found.push(`unaccounted: ${job} ${time}`)
      if (start && (state === 'missed' || state === 'skipped'))
        found.push(`ran, but is ${state}: ${job} ${time}`)
      if (state === 'succeeded' && !start?.endedAt) found.push(`succeeded without an end: ${job} ${time}`)
    }
    return found
  }

  /** The jobs of these tests run each minute, so a stretch of times is known by its ends. */
  #account(): void {
    for (const job of this.#jobs)
      for (const run of this.record(job)?.past ?? [])
        for (let time = run.time ?? 1; time <= (run.times?.last ?? run.time ?? 0); time += 60_000)
          if (run.unit !== undefined || this.accounts.get(`${job} ${time}`)?.unit === undefined)
            this.accounts.set(`${job} ${time}`, run)
  }
}

/** `JobSystemd` runs the unit of a job as its text says: the claim, and then the container. */
class JobSystemd extends AppSystemd {
  readonly #jobs: JobWorld
  readonly #id: string
  readonly #runs = new Map<string, { start?: Start }>()
  #invocations = 0

  constructor(jobs: JobWorld, id: string) {
    super(jobs.world.fleet.clock, jobs.random.stream(id), NOBODY)
    this.#jobs = jobs
    this.#id = id
  }

  override async start(name: string): Promise<void> {
    if (!isRun(name)) return await super.start(name)
    if (!['active', 'activating'].includes(this.units.get(name)?.active ?? '')) void this.#invoke(name)
  }

  override async stop(name: string): Promise<void> {
    if (!isRun(name)) return await super.stop(name)
    this.#cut(name)
    this.reports.delete(name)
    if (this.units.has(name)) this.end(name, 'inactive', 'dead')
  }

  override reboot(): void {
    for (const name of [...this.#runs.keys()]) this.#cut(name)
    super.reboot()
  }

  #cut(name: string): void {
    const { start } = this.#runs.get(name) ?? {}
    if (start !== undefined) start.endedAt ??= this.#jobs.now
    this.#runs.delete(name)
  }

  async #invoke(name: string): Promise<void> {
    const [jobs, own, job] = [this.#jobs, {} as { start?: Start }, instanceOf(name)!.service]
    const isAlive = (): boolean => this.#runs.get(name) === own
    this.#runs.set(name, own)
    this.end(name, 'activating', 'start-pre')
    const run = await jobs.claim(this.#id, name, `${this.#id} ${++this.#invocations}`, isAlive)
    if (!isAlive()) return
    if (run === undefined) return this.end(name, 'failed', 'failed')
    own.start = { job, time: run.time, machine: this.#id, at: jobs.now }
    jobs.starts.push(own.start)
    jobs.world.log(`${name} runs ${run.time} on ${this.#id}`)
    this.end(name, 'activating', 'start')
    const { ms, status } = jobs.behaviour(job)
    await jobs.world.fleet.clock.sleep(ms)
    if (!isAlive()) return
    this.#cut(name)
    this.reports.set(name, { container: '', restarts: 0, lastExit: { at: jobs.timeOn(this.#id), status } })
    this.onReport()
    this.end(name, status === 0 ? 'active' : 'failed', status === 0 ? 'exited' : 'failed')
  }
}

function isRun(unit: string): boolean {
  return (instanceOf(unit)?.index ?? 0) >= FIRST_RUN_INDEX
}
