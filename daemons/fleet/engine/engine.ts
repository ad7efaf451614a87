import { ErrorCode } from '#lib/etcd/errors.ts'
import type { Machine } from '#lib/fleet/model.ts'
import type { ScheduleUnit } from '#lib/fleet/placing/able.ts'
import type { Board } from '#lib/fleet/placing/board.ts'
import { machinesOf } from '#lib/fleet/registry/machines.ts'
import { ignore, type Registry } from '#lib/fleet/registry/registry.ts'
import { inParallel } from '#lib/parallel.ts'
import type { Clock } from '../clock.ts'
import type { Log } from '../log.ts'
import type { FleetMetrics } from '../metrics.ts'
import type { Jobs } from '../registry/jobs.ts'
import { Mirror, reason } from '../registry/mirror.ts'
import { Wakeup } from '../wakeup.ts'
import { Keeper } from './keeper.ts'
import { ENGINE_VERSION, LeaderLease } from './lease.ts'
import { Leftovers } from './leftovers.ts'
import { Patience } from './patience.ts'
import { type Decision, type Plan, schedule } from './schedule.ts'

export interface EngineOptions {
  registry: Registry
  jobs: Jobs
  clock: Clock
  log: Log
  metrics: FleetMetrics
  machineId: string
  /** `isMember` says whether this machine is a member of the cluster now; of two with one ID, one is. */
  isMember: () => boolean
  /** The TTL of a heartbeat. */
  agentTtlMs: number
  /** The lease lives five times as long. */
  intervalMs: number
  /** The time that live machines need to report after an outage of the store. */
  patienceMs: () => number
  /** Units moved at a time only to even out the load; 0 for never. */
  rebalanceMax: number
}

/** The most problems written in one round; the rest follow in the next. */
const PROBLEM_WRITES_MAX = 256
/** The longest wait for the engine's writes to reach the mirror. */
const ECHO_MS = 2_000
/** The interval between rounds without events, in case time alone changes a decision. */
const ROUND_MS = 30_000
/** A follower polls the lease at this interval, in case the watch missed its expiry. */
const FOLLOW_MS = 60_000
const RETRY_MS = 1_000
/** Changes that come together are decided together. */
const GATHER_MS = 50
/** The most units placed between two checks that this engine still leads. */
const TOGETHER_MAX = 200
/** Kept states outlive their keeper by this many lease TTLs, so that the next leader can take over. */
const KEPT_LEASES = 3
/** The leader keeps states once all daemons have supported that for this many agent TTLs. */
const CALM_LIVES = 2

/**
 * `Engine` places units while this machine holds the lease. Only the leader watches all machines; the others watch the
 * lease key and sleep.
 *
 * A machine counts as lost when the leader sees its key disappear. Only a new leader gives missing machines time to
 * return, and leaves their units in place until then, because an outage of the store lets all keys expire.
 */
export class Engine {
  readonly #options: EngineOptions
  readonly #lease: LeaderLease
  readonly #leaseMirror: Mirror
  readonly #wakeup = new Wakeup()

  constructor(options: EngineOptions) {
    this.#options = options
    const { registry, clock, log, machineId, intervalMs } = options
    const ttlSeconds = Math.max(1, Math.round((5 * intervalMs) / 1000))
    this.#lease = new LeaderLease(registry, clock, machineId, ttlSeconds)
    const directory = directoryOf(registry.keys.lease)
    this.#leaseMirror = new Mirror({ store: registry.store, directory, clock, log })
    this.#leaseMirror.onChange(() => this.#wakeup.request())
  }

  /** `isLeader` says whether this machine leads. */
  get isLeader(): boolean {
    return this.#lease.isHeld
  }

  /** Wakes the engine when this machine has become a member. */
  wake(): void {
    this.#wakeup.request()
  }

  /** Reloads the mirror of the lease. */
  reread(): void {
    this.#leaseMirror.reread()
  }

  /** Runs until the signal ends it, then gives the lease up. */
  async run(signal: AbortSignal): Promise<void> {
    const watching = this.#leaseMirror.run(signal)
    const { clock, log, intervalMs } = this.#options
    while (!signal.aborted) {
      try {
        if (!this.#options.isMember()) await this.#wakeup.wait(clock, RETRY_MS, signal)
        else if (!(await this.#mayRun())) {
          await this.#lease.release()
          await this.#wakeup.wait(clock, FOLLOW_MS, signal)
        } else if (await this.#lease.advance()) await this.#lead(signal)
        else await this.#wakeup.wait(clock, this.#leaseMirror.isFresh ? FOLLOW_MS : intervalMs, signal)
      } catch (error) {
        log.debug(`engine: ${reason(error)}`)
        await clock.sleep(RETRY_MS, signal)
      }
    }
    await watching
    await this.#lease
      .release()
      .catch((error: unknown) => log.warn(`could not release the lease: ${reason(error)}`))
  }

  /** Returns false if engines of a newer version own the cluster. */
  async #mayRun(): Promise<boolean> {
    const { store, keys } = this.#options.registry
    const answer = await ignore(ErrorCode.keyNotFound, store.get(keys.engineVersion))
    const version = answer === undefined ? 0 : Number(answer.node.value)
    if (isNewer(answer?.node.value)) return false
    const value = String(ENGINE_VERSION)
    if (answer === undefined) await ignore(ErrorCode.alreadyExists, store.create(keys.engineVersion, value))
    else if (version < ENGINE_VERSION)
      await ignore(
        ErrorCode.compareFailed,
        store.set(keys.engineVersion, value, { prevIndex: answer.node.modifiedIndex }),
      )
    return true
  }

  /** Leads until the lease is lost. */
  async #lead(signal: AbortSignal): Promise<void> {
    const { log, clock, metrics } = this.#options
    log.info('engine leadership acquired')
    metrics.leaderSince(clock.now())
    const over = new AbortController()
    const session = new LeaderSession(this.#options, this.#lease, this.#leaseMirror)
    try {
      await session.run(AbortSignal.any([signal, over.signal]))
    } finally {
      over.abort()
      metrics.leaderSince(undefined)
      if (!signal.aborted) log.warn('engine leadership lost')
    }
  }
}

/** `LeaderSession` runs from acquiring the lease to losing it. */
class LeaderSession {
  readonly #options: EngineOptions
  readonly #lease: LeaderLease
  readonly #machines: Mirror
  /** The version of the cluster's engines, which others may raise at any time. */
  readonly #version: Mirror
  /** The parts that look after unit states. On v3 the machines' leases do that. */
  readonly #upkeep: (Keeper | Leftovers)[] = []
  readonly #patience: Patience
  readonly #wakeup = new Wakeup()
  #isOver = false

  constructor(options: EngineOptions, lease: LeaderLease, leases: Mirror) {
    this.#options = options
    this.#lease = lease
    const { registry, clock, log, agentTtlMs, intervalMs } = options
    const patientUntil = clock.now() + options.patienceMs()
    this.#patience = new Patience({ ...options, patientUntil })
    const { store, keys } = registry
    const machines = new Mirror({ store, directory: keys.machines, clock, log })
    this.#machines = machines
    this.#machines.onChange(() => this.#wakeup.request())
    this.#version = new Mirror({ store, directory: directoryOf(keys.engineVersion), clock, log })
    this.#version.onChange(() => this.#heedVersion())
    if (registry.isV3) return
    const lifeMs = Math.max(agentTtlMs, KEPT_LEASES * 5 * intervalMs)
    const confirm = (): Promise<boolean> => this.#confirm()
    const calmMs = CALM_LIVES * agentTtlMs
    this.#upkeep.push(
      new Keeper({ registry, clock, log, machines, leases, confirm, lifeMs, calmMs }),
      new Leftovers({ ...options, machines, patientUntil }),
    )
  }

  async run(signal: AbortSignal): Promise<void> {
    const ending = new AbortController()
    const both = AbortSignal.any([signal, ending.signal])
    const forget = this.#options.jobs.onDecision(() => this.#wakeup.request())
    const parts = [this.#machines, this.#version, ...this.#upkeep]
    const work = [...parts.map(part => part.run(both)), this.#renew(both)]
    try {
      while (!both.aborted && !this.#isOver) {
        const pauseMs = await this.#round()
        await this.#wakeup.wait(this.#options.clock, pauseMs, both)
        await this.#options.clock.sleep(GATHER_MS, both)
      }
    } finally {
      forget()
      ending.abort()
      await Promise.all(work)
    }
  }

  /** Newer engines take a cluster over by raising its version: from then on it is theirs. */
  #heedVersion(): void {
    if (!isNewer(this.#version.tree.group('version').get(''))) return
    this.#options.log.info('the cluster has moved to a newer engine version: this engine stops')
    this.#isOver = true
    this.#wakeup.request()
  }

  /** Renews the lease in its own loop, since rounds may take long. */
  async #renew(signal: AbortSignal): Promise<void> {
    const { clock, log, intervalMs } = this.#options
    while (!signal.aborted && !this.#isOver) {
      await clock.sleep((5 * intervalMs) / 3, signal)
      if (signal.aborted) return
      try {
        // A lost lease ends the session even if it is free again: much may have happened in between.
        if (!(await this.#lease.confirm())) this.#isOver = true
      } catch (error) {
        log.debug(`the lease was not renewed: ${reason(error)}`)
        if (!this.#lease.isHeld) this.#isOver = true
      }
    }
    this.#wakeup.request()
  }

  /** Makes one plan and carries it out. Returns the time until the next round. */
  async #round(): Promise<number> {
    const { jobs, log, metrics } = this.#options
    try {
      await this.#patience.learn()
      if (!this.#machines.isFresh || !jobs.isFresh) return RETRY_MS
      await jobs.refresh()
      const units = [...jobs.all.values()]
      const machines = machinesOf(this.#machines.tree)
      const { awaited, waitMs } = this.#patience.waiting(units, machines)
      const rebalanceMax = awaited.size > 0 ? 0 : this.#options.rebalanceMax
      const plan = schedule({ units, machines, awaited, rebalanceMax })
      metrics.reconciled()
      await this.#patience.record()
      if (this.#hasLosses(plan, machines) && !(await this.#confirm())) return 0
      await this.#carryOut(plan)
      await this.#tellProblems(plan)
      await this.#clear()
      return Math.min(waitMs, ROUND_MS)
    } catch (error) {
      log.warn(`engine reconciliation failed: ${reason(error)}`)
      return RETRY_MS
    }
  }

  #hasLosses({ decisions }: Plan, machines: readonly Machine[]): boolean {
    const known = new Set(machines.map(({ id }) => id))
    return decisions.some(({ type, machine }) => type === 'unschedule' && !known.has(machine))
  }

  /**
   * Asks the store whether this machine still leads, before units are taken from a lost machine. A leader that was
   * suspended resumes as if it still led, and sees all other machines as gone.
   */
  async #confirm(): Promise<boolean> {
    const isLeader = await this.#lease.confirm()
    this.#isOver ||= !isLeader
    return isLeader
  }

  async #carryOut({ decisions, board }: Plan): Promise<void> {
    for (const decision of decisions) {
      const failure = failureOf(decision, board)
      if (failure !== undefined) this.#options.metrics.failed(failure)
    }
    // Unschedule first, so that a unit is never placed twice.
    const away = decisions.filter(decision => decision.type === 'unschedule')
    let index = 0
    await inParallel(away, async ({ unit, machine, reason }) => {
      const written = await this.#write(1, 'unscheduleunit', registry => {
        this.#options.log.info(`unscheduled Unit(${unit}) from Machine(${machine}): ${reason}`)
        return registry.unschedule(unit, machine)
      })
      index = Math.max(index, written ?? 0)
    })
    await this.#seen(index)
    const placed = decisions.filter(decision => decision.type === 'schedule')
    index = 0
    for (let from = 0; from < placed.length; from += TOGETHER_MAX) {
      const some = placed.slice(from, from + TOGETHER_MAX)
      const written = await this.#write(some.length, 'attemptscheduleunit', registry => {
        for (const { unit, machine } of some)
          this.#options.log.info(`scheduled Unit(${unit}) to Machine(${machine})`)
        return registry.scheduleAll(some)
      })
      index = Math.max(index, written ?? 0)
    }
    await this.#seen(index)
  }

  /** Waits until the mirror has what was written. */
  async #seen(index: number): Promise<void> {
    if (index > 0) await this.#options.jobs.mirror.reached(index, ECHO_MS)
  }

  /** Writes the decisions for `units` units, if this engine still leads. */
  async #write(
    units: number,
    task: 'attemptscheduleunit' | 'unscheduleunit',
    write: (registry: Registry) => Promise<number | undefined>,
  ): Promise<number | undefined> {
    const { registry, metrics } = this.#options
    if (!this.#lease.isHeld || this.#isOver) return undefined
    metrics.task(task, units)
    try {
      return await write(registry)
    } catch (error) {
      metrics.taskFailed(task, units)
      throw error
    }
  }

  /** Deletes keys written for a unit just as it was destroyed, since it may be created again. */
  async #clear(): Promise<void> {
    const { jobs, registry } = this.#options
    const { tree } = jobs.mirror
    const left = [...tree.groups()].filter(name => !jobs.has(name))
    await inParallel(left.slice(0, PROBLEM_WRITES_MAX), async name => {
      const files = tree.group(name)
      const target = files.get('target')
      if (!this.#lease.isHeld || this.#isOver) return
      if (target !== undefined) await registry.unschedule(name, target)
      if (files.has('problem')) await registry.setProblem(name, '')
    })
  }

  /** Writes the problems that changed, so that every daemon can report them. */
  async #tellProblems({ problems }: Plan): Promise<void> {
    const { jobs, registry } = this.#options
    const changed: [unit: ScheduleUnit, problem: string][] = []
    for (const job of jobs.all.values()) {
      const problem = problems.get(job.name) ?? ''
      if (problem !== job.problem) changed.push([job, problem])
    }
    await inParallel(changed.slice(0, PROBLEM_WRITES_MAX), async ([{ name }, problem]) => {
      if (problem !== '') {
        this.#options.log.info(`Unit(${name}) has no machine: ${problem}`)
        this.#options.metrics.failed('schedule')
      }
      await registry.setProblem(name, problem)
    })
  }
}

/** `isNewer` tells whether a version of the cluster's engines is beyond this one. */
function isNewer(version: string | undefined): boolean {
  return Number(version) > ENGINE_VERSION
}

function directoryOf(key: string): string {
  return key.slice(0, key.lastIndexOf('/'))
}

/** `failureOf` returns the failure behind a decision: the machine is gone, or can no longer run the unit. */
function failureOf(decision: Decision, board: Board): 'machine_away' | 'run' | undefined {
  if (decision.type === 'schedule') return undefined
  if (board.station(decision.machine) === undefined) return 'machine_away'
  return decision.reason.startsWith('target Machine(') ? 'run' : undefined
}
