import { isUnitOfApps } from '#lib/apps/names.ts'
import type { Machine } from '#lib/fleet/model.ts'
import type { Clock } from '../clock.ts'
import type { Log } from '../log.ts'
import type { Jobs } from '../registry/jobs.ts'
import { reason } from '../registry/mirror.ts'
import type { UnitManager } from '../systemd/manager.ts'
import { Wakeup } from '../wakeup.ts'
import { ChangedUnits } from './changed-units.ts'
import { desiredUnits } from './desired.ts'
import type { UnitFiles } from './files.ts'
import { adopt, decodeMemory, encodeMemory } from './memory.ts'
import { type Held, type Step, stepsTo } from './steps.ts'
import { Stopping } from './stopping.ts'
import { Troubles } from './troubles.ts'

export interface AgentOptions {
  jobs: Jobs
  systemd: UnitManager
  files: UnitFiles
  clock: Clock
  log: Log
  machineId: string
  /** This machine as the registry has it; undefined while that is not known. */
  machine: () => Machine | undefined
  /**
   * `isMember` says whether this machine is a member of the cluster now: the store has accepted its heartbeat, not
   * another's.
   */
  isMember: () => boolean
  /** Called after the agent has changed units. */
  onHeld: () => void
}

/** `Stale` describes changes to unit files that systemd has not reloaded yet. */
interface Stale {
  sinceMs: number
  changedMs: number
  /** `isUrgent` says whether systemd would run a unit from outdated files unless it reloads first. */
  isUrgent: boolean
}

/** `Rules` controls how `#carryOut` runs steps. */
interface Rules {
  /** Called before each step but the first. Returns whether the state behind the steps is still valid. */
  mayGoOn: () => boolean
  /** `isNew` says whether the desired state of a unit may have changed since the steps were planned. */
  isNew: (name: string) => boolean
  /** Returns the hash of a unit's desired text, or `''` if the unit is to be unloaded. */
  hashOf: (name: string) => string
  /** Returns the ID of a unit's latest restart demand, or `''` if there is none. */
  demandOf: (name: string) => string
}

/** The interval between rounds when no event arrives. Failed units have their own retry times. */
const ROUND_MS = 30_000
const RETRY_MS = 1_000
/** The engine has this long to give units back to a machine whose heartbeat has returned. */
const RETURN_MS = 30_000
/** Changes that come together are handled together. */
const GATHER_MS = 20
/** The agent reloads systemd after `CALM_MS` without a change, or after `STALE_MS_MAX` of constant changes. */
const CALM_MS = 5_000
const STALE_MS_MAX = 60_000

/**
 * `Agent` makes systemd run the units that the registry asks for, one round at a time.
 *
 * The agent acts only on a fresh copy of the registry, and only while its machine is a member of the cluster. While the
 * store is unreachable it does nothing, and units keep running. A machine that was cut off or suspended may have lost
 * its units to others, and the second of two machines with one ID has none. Both wait until the store accepts their
 * heartbeat. A wiped store, recognized by the missing directory of jobs, is not a reason to stop anything.
 */
export class Agent {
  readonly #options: AgentOptions
  readonly #wakeup = new Wakeup()
  readonly #changedUnits = new ChangedUnits()
  readonly #held = new Map<string, Held>()
  readonly #troubles: Troubles
  readonly #stopping: Stopping
  // Units that were unloaded while still stopping. If the stop fails, systemd keeps them until they are reset.
  readonly #ending = new Set<string>()
  #isAdopted = false
  // Set while a reload of systemd is pending, because it failed or the agent has not got to it yet.
  #stale: Stale | undefined
  #isReloadTold = false
  #isWarned = false
  #returnedAt = Number.NEGATIVE_INFINITY

  constructor(options: AgentOptions) {
    this.#options = options
    this.#troubles = new Troubles(options.clock)
    this.#stopping = new Stopping(options.systemd)
    options.jobs.onDecision(names => {
      this.#changedUnits.add(names)
      this.#wakeup.request()
    })
  }

  /** The units that the agent has loaded or launched. */
  get held(): ReadonlyMap<string, Held> {
    return this.#held
  }

  /** `isReady` says whether the agent has adopted the units of an earlier daemon. Until then, `held` is meaningless. */
  get isReady(): boolean {
    return this.#isAdopted
  }

  /** Units that could not be loaded or started, with their error messages. */
  get troubles(): Troubles {
    return this.#troubles
  }

  /** Requests a new round, as when this machine's metadata have changed. */
  wake(): void {
    this.#changedUnits.add(undefined)
    this.#wakeup.request()
  }

  /** Notes that the heartbeat is back. A database that only this machine can run then need not restart. */
  noteReturn(): void {
    this.#returnedAt = this.#options.clock.now()
  }

  /** Runs until the signal aborts. Units keep running afterwards. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log, systemd } = this.#options
    const forget = systemd.onChange(() => this.#stopping.isWaiting && this.#wakeup.request())
    while (!signal.aborted) {
      let pauseMs = RETRY_MS
      try {
        if (!this.#isAdopted) await this.#adopt()
        pauseMs = await this.#round()
      } catch (error) {
        log.warn(`agent reconciliation failed: ${reason(error)}`)
      }
      await this.#wakeup.wait(clock, pauseMs, signal)
      await clock.sleep(GATHER_MS, signal)
    }
    forget()
  }

  /**
   * Stops and unloads everything, for a machine that leaves the cluster in order.
   *
   * @returns the units that others may take over: all but the global ones
   */
  async unloadAll(): Promise<string[]> {
    if (!this.#isAdopted) await this.#adopt()
    const held = [...this.#held.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
    const unloads = held.map(({ name }): Step => ({ type: 'unload', name }))
    await this.#carryOut(unloads, {
      mayGoOn: () => true,
      isNew: () => false,
      hashOf: () => '',
      demandOf: () => '',
    })
    return held.filter(({ isGlobal }) => !isGlobal).map(({ name }) => name)
  }

  /** Runs a pending reload of systemd. Call it last, after `unloadAll`. */
  async finish(): Promise<void> {
    if (this.#stale !== undefined) await this.#reload()
  }

  async #adopt(): Promise<void> {
    const { files, systemd, log } = this.#options
    const texts = await files.list()
    const statuses = texts.size === 0 ? [] : await systemd.statuses([...texts.keys()])
    const remembered = decodeMemory(await files.recall())
    const held = adopt(texts, remembered, new Map(statuses.map(status => [status.name, status])))
    for (const [name, entry] of held) this.#held.set(name, entry)
    this.#isAdopted = true
    if (held.size > 0) log.info(`resuming with ${held.size} units that are already loaded`)
    this.#options.onHeld()
  }

  async #round(): Promise<number> {
    const { jobs, machineId, isMember } = this.#options
    const machine = this.#options.machine()
    if (!isMember() || !jobs.isFresh || machine === undefined) return RETRY_MS
    if (this.#isWiped()) return ROUND_MS
    await jobs.refresh()
    // The store may have gone while texts were read.
    if (!jobs.isFresh) return RETRY_MS
    this.#changedUnits.clear()
    const hasReturned = this.#options.clock.now() - this.#returnedAt < RETURN_MS
    const desired = desiredUnits({
      jobs: jobs.all.values(),
      broken: jobs.broken.values(),
      machine,
      hasReturned,
    })
    const steps = await this.#stopping.due(stepsTo(desired, this.#held, machineId))
    // Earlier failures no longer matter for units that have no steps left.
    this.#troubles.keepOnly(new Set(steps.map(step => (step.type === 'reload' ? '' : step.name))))
    if (this.#stale?.isUrgent && !steps.some(({ type }) => type === 'reload'))
      steps.unshift({ type: 'reload' })
    await this.#carryOut(steps, {
      // A long round stops when this machine may have lost its units, and skips units that changed meanwhile.
      mayGoOn: () => isMember() && jobs.isFresh && !this.#changedUnits.hasAll,
      isNew: name => this.#changedUnits.has(name),
      hashOf: name => desired.units.get(name)?.job.hash ?? '',
      demandOf: name => desired.units.get(name)?.job.restart?.id ?? '',
    })
    await this.#sweep()
    if (this.#stale?.isUrgent) return RETRY_MS
    return Math.min(this.#troubles.nextMs(ROUND_MS), await this.#settle(), this.#stopping.nextMs)
  }

  /**
   * Reloads systemd once a reload is due. A new unit starts without one, because systemd reads a unit that is not in
   * its memory on first use. But systemd warns of changed files until it reloads, so the agent reloads later, when no
   * units are waiting: on a machine with hundreds of units a reload takes seconds.
   *
   * @returns milliseconds until a reload may be due
   */
  async #settle(): Promise<number> {
    if (this.#stale === undefined) return ROUND_MS
    const now = this.#options.clock.now()
    const dueMs = Math.min(this.#stale.changedMs + CALM_MS, this.#stale.sinceMs + STALE_MS_MAX)
    if (now < dueMs) return dueMs - now
    return (await this.#reload()) ? ROUND_MS : RETRY_MS
  }

  /** Resets the failed state of units that stopped after they were unloaded. */
  async #sweep(): Promise<void> {
    const { systemd } = this.#options
    if (this.#ending.size === 0) return
    for (const { name, active } of await systemd.statuses([...this.#ending])) {
      if (active === 'failed' && !this.#held.has(name)) await systemd.resetFailed(name)
      if (active === 'failed' || active === 'inactive' || this.#held.has(name)) this.#ending.delete(name)
    }
  }

  #isWiped(): boolean {
    const isWiped = this.#held.size > 0 && this.#options.jobs.isWiped
    if (isWiped && !this.#isWarned)
      this.#options.log.error(
        `the registry has no units at all, as if it was wiped; the ${this.#held.size} units here keep running until it has one again`,
      )
    this.#isWarned = isWiped
    return isWiped
  }

  /** Runs the steps. A failed step is retried after a delay, and blocks only its own unit. */
  async #carryOut(steps: readonly Step[], { mayGoOn, isNew, hashOf, demandOf }: Rules): Promise<void> {
    const failed = new Set<string>()
    const tried = new Set<string>()
    const keptBack = new Set<string>()
    const loaded = new Set<string>()
    let isChanged = false
    // The agent records its steps before it runs them, so that a restarted agent knows what may have happened.
    if (steps.length > 0) await this.#options.files.remember(encodeMemory(this.#held, steps))
    for (const [at, step] of steps.entries()) {
      if (at > 0 && !mayGoOn()) {
        this.#leaveUndone(steps.slice(at))
        break
      }
      if (step.type === 'reload') {
        if (this.#stale?.isUrgent !== true || (await this.#reload())) continue
        this.#leaveUndone(steps.slice(at))
        break
      }
      const { name } = step
      if (isNew(name)) {
        this.#leaveUndone([step])
        continue
      }
      // A unit's retry may fall due during the round. Its later steps must not run without the earlier ones.
      if (!tried.has(name) && !this.#troubles.mayTry(name, hashOf(name), demandOf(name))) keptBack.add(name)
      if (failed.has(name) || keptBack.has(name)) continue
      tried.add(name)
      try {
        await this.#do(step)
        if (step.type === 'load') loaded.add(name)
        isChanged = true
      } catch (error) {
        failed.add(name)
        this.#troubles.add(name, reason(error), hashOf(name), demandOf(name))
        this.#leaveUndone([step])
        this.#options.log.error(`could not ${step.type} Unit(${name}): ${reason(error)}`)
      }
    }
    for (const name of tried) if (!failed.has(name)) this.#troubles.clear(name)
    // A text that systemd has not read must not count as loaded, for this daemon or the next.
    if (this.#stale?.isUrgent) for (const name of loaded) this.#unread(name)
    if (steps.length > 0) await this.#options.files.remember(encodeMemory(this.#held))
    if (isChanged || failed.size > 0) this.#options.onHeld()
  }

  /** Marks units whose restart did not happen, so that their new text is loaded and restarted again. */
  #leaveUndone(steps: readonly Step[]): void {
    for (const step of steps) if (step.type === 'restart') this.#unread(step.name)
  }

  #unread(name: string): void {
    const held = this.#held.get(name)
    if (held !== undefined) this.#held.set(name, { ...held, hash: '' })
  }

  /**
   * Files have changed, or are about to. It is urgent if systemd would keep using outdated data: a unit's text, or the
   * dependencies of other units on it.
   */
  #touch(isUrgent: boolean): void {
    const now = this.#options.clock.now()
    const { sinceMs = now, isUrgent: wasUrgent = false } = this.#stale ?? {}
    this.#stale = { sinceMs, changedMs: now, isUrgent: isUrgent || wasUrgent }
  }

  async #reload(): Promise<boolean> {
    try {
      await this.#options.systemd.reload()
    } catch (error) {
      if (!this.#isReloadTold) this.#options.log.error(`systemd daemon-reload failed: ${reason(error)}`)
      this.#isReloadTold = true
      return false
    }
    this.#stale = undefined
    this.#isReloadTold = false
    return true
  }

  async #do(step: Exclude<Step, { type: 'reload' }>): Promise<void> {
    const { systemd, log } = this.#options
    const { name } = step
    log.info(`${step.type} Unit(${name})`)
    const found = this.#held.get(name)
    const held = found && { ...found, runningHash: undefined }
    switch (step.type) {
      case 'load':
        return await this.#load(step)
      case 'unload':
        return await this.#unload(name)
      case 'stop':
        await systemd.stop(name)
        if (held !== undefined) this.#held.set(name, { ...held, state: 'loaded' })
        return
      case 'start':
      case 'restart':
        await systemd[step.type](name)
        if (held !== undefined) this.#held.set(name, { ...held, state: 'launched', restart: step.restart })
    }
  }

  async #load({ name, text, held }: Extract<Step, { type: 'load' }>): Promise<void> {
    const { files, systemd } = this.#options
    const isReadBefore = held.hasInstall || this.#held.has(name) || (await systemd.knows(name))
    // A reload would hold up the other starts and stops of a roll-out.
    const isQuiet = !isReadBefore && isUnitOfApps(name)
    if (!isQuiet) this.#touch(isReadBefore)
    await files.write(name, text)
    try {
      if (!(isQuiet && (await systemd.linkQuietly?.(files.path(name))))) {
        this.#touch(false)
        await systemd.link(files.path(name), held.hasInstall)
      }
    } catch (error) {
      // A unit that is already held keeps its file. The next attempt loads the new text.
      if (!this.#held.has(name)) await files.remove(name)
      throw error
    }
    const before = this.#held.get(name)
    const isRunning = before?.state === 'launched' && held.state === 'launched'
    this.#held.set(name, isRunning ? { ...held, runningHash: before.runningHash ?? before.hash } : held)
  }

  /** Removes the file last: as long as it exists, a restarted agent finds the unit and adopts it. */
  async #unload(name: string): Promise<void> {
    const { files, systemd } = this.#options
    const held = this.#held.get(name)
    const hasInstall = held?.hasInstall === true
    const isQuiet = !hasInstall && isUnitOfApps(name)
    if (!isQuiet) this.#touch(hasInstall)
    await systemd.stop(name)
    try {
      if (held !== undefined && (await this.#stopping.lingers(name))) {
        this.#held.set(name, { ...held, state: 'loaded' })
        return
      }
      if (!(isQuiet && (await systemd.unlinkQuietly?.(name)))) {
        this.#touch(false)
        await systemd.disable(name)
      }
      await systemd.resetFailed(name)
      await files.remove(name)
    } catch (error) {
      // The unit is stopped and its link may be gone. If it is wanted again, it must be loaded and started again.
      if (held !== undefined) this.#held.set(name, { ...held, state: 'loaded', hash: '' })
      throw error
    }
    this.#held.delete(name)
    this.#ending.add(name)
  }
}
