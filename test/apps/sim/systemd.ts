import { instanceOf } from '#lib/apps/names.ts'
import type { ContainerReport } from '#lib/apps/reports.ts'
import type { Clock } from '../../../daemons/fleet/clock.ts'
import { FakeSystemd } from '../../fleet/lib/systemd.ts'
import type { Random } from '../../sim/world/random.ts'
import { flawIn, hasCheck, isSlow } from './apps.ts'

/** `Witness` hears what the containers of one machine do. */
export interface Witness {
  starts(unit: string): void
  /** A service has passed, or a job has ended with 0. */
  passed(unit: string): void
  /** An instance that had passed was told to stop. */
  stops(unit: string): void
}

const START_MS_MAX = 4_000
/** This outlasts the deadlines of a roll-out and of a drain. */
const SLOW_JOB_MS = 18 * 60_000
const STOP_MS_MAX = 6_000
const RESTART_MS = 3_000
const LATE_MS = 3_000
/** An instance without a health check serves for so long before it has passed. */
const STEADY_MS = 5_000

/** `AppSystemd` runs instances as their images say: starts and stops take time, and broken ones fail. */
export class AppSystemd extends FakeSystemd {
  /** As this machine's `appd` would report them. */
  readonly reports = new Map<string, ContainerReport>()
  onReport = (): void => {}
  readonly #world: Clock
  readonly #random: Random
  readonly #witness: Witness
  /** The number of each instance's pending change. A later one cancels it. */
  readonly #pending = new Map<string, number>()
  #changes = 0

  /** @param world goes on while the machine's daemons are paused */
  constructor(world: Clock, random: Random, witness: Witness) {
    super()
    this.#world = world
    this.#random = random
    this.#witness = witness
  }

  override async start(name: string): Promise<void> {
    if (instanceOf(name) === undefined) return await super.start(name)
    const active = this.units.get(name)?.active
    if (active === 'deactivating') this.#after(name, STOP_MS_MAX, () => this.#run(name))
    else if (active !== 'active' && active !== 'activating') this.#run(name)
  }

  override async restart(name: string): Promise<void> {
    if (instanceOf(name) === undefined) return await super.restart(name)
    await this.stop(name)
    await this.start(name)
  }

  override async stop(name: string): Promise<void> {
    if (instanceOf(name) === undefined) return await super.stop(name)
    const active = this.units.get(name)?.active
    if (active === undefined || active === 'inactive' || active === 'failed') return
    this.end(name, 'deactivating', 'stop')
    this.reports.delete(name)
    if (active === 'active') this.#witness.stops(name)
    this.#after(name, this.#random.below(STOP_MS_MAX), () => this.end(name, 'inactive', 'dead'))
  }

  override reboot(): void {
    this.#pending.clear()
    this.reports.clear()
    super.reboot()
  }

  #run(name: string): void {
    const text = this.files.get(name) ?? ''
    const flaw = flawIn(text)
    this.#witness.starts(name)
    this.end(name, 'activating', text.includes('Type=oneshot') ? 'start' : 'start-post')
    this.#after(name, this.#random.between(300, START_MS_MAX) + (isSlow(text) ? SLOW_JOB_MS : 0), () => {
      if (flaw === 'hangs') return
      if (flaw !== 'sound' && flaw !== 'late' && flaw !== 'early') return this.#crash(name, text)
      if (text.includes('Type=oneshot') || (flaw !== 'early' && hasCheck(text))) return this.#pass(name, text)
      this.#report(name, { ...this.reports.get(name), isServing: true })
      if (flaw === 'early') this.#after(name, this.#random.below(STEADY_MS), () => this.#crash(name, text))
      else this.#after(name, STEADY_MS, () => this.#pass(name, text))
    })
  }

  #pass(name: string, text: string): void {
    this.end(name, 'active', text.includes('Type=oneshot') ? 'exited' : 'running')
    this.#witness.passed(name)
    if (flawIn(text) === 'late') this.#after(name, LATE_MS, () => this.#crash(name, text))
  }

  #report(name: string, facts: Partial<ContainerReport>): void {
    this.reports.set(name, { container: name, restarts: 0, ...facts })
    this.onReport()
  }

  #crash(name: string, text: string): void {
    this.#report(name, { lastExit: { at: this.#world.now(), status: 1 } })
    if (/^Restart=(always|on-failure)$/m.test(text)) {
      this.end(name, 'activating', 'auto-restart')
      this.#after(name, RESTART_MS, () => this.#run(name))
    } else this.end(name, 'failed', 'failed')
  }

  #after(name: string, ms: number, change: () => void): void {
    const number = ++this.#changes
    this.#pending.set(name, number)
    void this.#world.sleep(ms).then(() => {
      if (this.#pending.get(name) === number) change()
    })
  }
}
