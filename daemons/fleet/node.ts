import type { Machine } from '#lib/fleet/model.ts'
import { keepingOf } from '#lib/fleet/registry/keeping.ts'
import type { Keys } from '#lib/fleet/registry/keys.ts'
import { machineOf } from '#lib/fleet/registry/machines.ts'
import { filesOf } from '#lib/fleet/registry/reader.ts'
import { Registry } from '#lib/fleet/registry/registry.ts'
import type { KeyStore } from '#lib/fleet/registry/store.ts'
import { ActiveList } from './agent/active.ts'
import { Agent } from './agent/agent.ts'
import type { UnitFiles } from './agent/files.ts'
import { Reporter } from './agent/reporter.ts'
import type { Clock } from './clock.ts'
import { Engine } from './engine/engine.ts'
import type { Log } from './log.ts'
import { Presence } from './machine/presence.ts'
import { FleetMetrics } from './metrics.ts'
import { Jobs } from './registry/jobs.ts'
import { Mirror, reason } from './registry/mirror.ts'
import type { UnitManager } from './systemd/manager.ts'

/** `NodeOptions` holds all of a node's access to the outside, so that the node can be simulated. */
export interface NodeOptions {
  store: KeyStore
  keys: Keys
  systemd: UnitManager
  files: UnitFiles
  /** Replaces the list of active services. Without it, the node keeps none. */
  writeActive?: (text: string) => Promise<void>
  clock: Clock
  log: Log
  /** The ID in /etc/machine-id. */
  machineId: string
  /** The machine as it is now. */
  describe: () => Promise<Machine>
  agentTtlMs: number
  engineIntervalMs: number
  disableEngine: boolean
  rebalanceMax: number
}

/** The time limit for leaving gracefully when the store does not answer. */
const LEAVE_MS = 10_000

/**
 * `FleetNode` runs presence, agent, reporter and engine for one machine. They communicate only through the registry,
 * with two exceptions: the agent passes its units to the reporter, and presence makes all of them reread the registry
 * after an outage of the store.
 */
export class FleetNode {
  readonly registry: Registry
  readonly jobs: Jobs
  readonly agent: Agent
  readonly engine: Engine | undefined
  readonly metrics = new FleetMetrics()
  readonly presence: Presence
  /** Called when the store answers again after an outage. */
  onReturn: (() => void) | undefined
  readonly #options: NodeOptions
  readonly #reporter: Reporter
  readonly #active: ActiveList | undefined
  readonly #self: Mirror
  readonly #leases: Mirror
  readonly #ending = new AbortController()
  #running: Promise<unknown> = Promise.resolve()

  constructor(options: NodeOptions) {
    this.#options = options
    const { store, keys, systemd, clock, log, machineId, agentTtlMs: ttlMs } = options
    const { metrics } = this
    const registry = new Registry(store, keys)
    const jobs = new Jobs(keys, { store, clock, log })
    this.registry = registry
    this.jobs = jobs
    this.#self = new Mirror({ store, directory: keys.machine(machineId), clock, log })
    this.#leases = new Mirror({ store, directory: keys.leases, clock, log })
    const isMember = (): boolean => this.presence.trouble === undefined
    const onMember = (): void => {
      this.agent.wake()
      this.engine?.wake()
    }
    const onReturn = (isLost: boolean): void => this.#returned(isLost)
    this.presence = new Presence({ ...options, registry, ttlMs, onMember, onReturn })
    this.agent = new Agent({
      ...options,
      jobs,
      machine: () => this.#machine(),
      isMember,
      onHeld: () => {
        this.#reporter.wake()
        this.#active?.wake()
      },
    })
    const held = () => (this.agent.isReady ? this.agent.held.keys() : undefined)
    const write = options.writeActive
    this.#active = write && new ActiveList({ systemd, clock, log, held, write })
    this.#reporter = new Reporter({
      registry,
      systemd,
      clock,
      log,
      machineId,
      ttlMs,
      held: () => this.agent.held,
      isPlaced: name => jobs.isPlacedOn(name, machineId),
      heartbeats: () => jobs.heartbeatsOf(machineId),
      troubles: () => this.agent.troubles,
      isOnline: () =>
        isMember() && this.agent.isReady && jobs.isFresh && (registry.isV3 || this.#leases.isFresh),
      keeping: () => keepingOf(this.#leases.tree),
    })
    // A restored store keeps its leases, so the heartbeat may notice nothing.
    if (registry.isV3) jobs.mirror.onGap = () => this.#returned(false)
    this.#leases.onChange(() => this.#reporter.wake())
    this.#self.onChange(() => {
      this.agent.wake()
      if (this.#machine() === undefined) this.presence.wake()
    })
    const intervalMs = options.engineIntervalMs
    const patienceMs = (): number => this.presence.patienceMs
    this.engine = options.disableEngine
      ? undefined
      : new Engine({ ...options, registry, jobs, metrics, isMember, intervalMs, patienceMs })
  }

  /**
   * `areStatesKept` says whether a machine's states last as long as its heartbeat. If so, readers must ignore a lost
   * machine's.
   */
  get areStatesKept(): boolean {
    return keepingOf(this.#leases.tree) !== undefined
  }

  /** Starts the node. `stop` or `kill` ends it. */
  start(): void {
    const { signal } = this.#ending
    // The node watches the leases only for kept states, which v3 does not have.
    const mirrors = [this.jobs.mirror, this.#self, this.registry.isV3 ? undefined : this.#leases]
    const parts = [this.presence, ...mirrors, this.agent, this.#reporter, this.#active, this.engine]
    this.#running = Promise.all(parts.map(part => part?.run(signal)))
  }

  /** Ends at once and leaves everything as it is: units go on, and the registry will notice by itself. */
  async kill(): Promise<void> {
    this.#ending.abort()
    await this.#running
  }

  /** Leaves gracefully: units are stopped and unloaded here, and the cluster need not wait to place them elsewhere. */
  async stop(): Promise<void> {
    const { log, clock } = this.#options
    await this.kill()
    const units = await this.agent.unloadAll()
    await this.#active?.update()
    const late = new AbortController()
    const left = this.#leave(units).catch((error: unknown) =>
      log.warn(`could not deregister from the cluster: ${reason(error)}`),
    )
    await Promise.race([left, clock.sleep(LEAVE_MS, late.signal)])
    late.abort()
    // The reload may take seconds, so it runs last, when the cluster no longer waits for this machine.
    await this.agent.finish()
  }

  /** Removes the machine before it unschedules the units, so that they are not placed on it again. */
  async #leave(units: readonly string[]): Promise<void> {
    await this.#reporter.report()
    await this.presence.leave()
    for (const name of units) await this.registry.unschedule(name, this.#options.machineId)
  }

  /** Returns this machine's entry in the registry, with the metadata set there; undefined if there is none. */
  #machine(): Machine | undefined {
    if (!this.#self.isFresh) return undefined
    const files = filesOf(this.#self.tree)
    return machineOf({ group: () => files }, this.#options.machineId)
  }

  #returned(isLost: boolean): void {
    this.agent.noteReturn()
    this.jobs.mirror.reread()
    this.#self.reread()
    this.#leases.reread()
    this.engine?.reread()
    this.#reporter.forget(isLost)
    this.onReturn?.()
  }
}
