import { instanceOf } from '#lib/apps/names.ts'
import type { UnitManager } from '../systemd/manager.ts'
import type { Step } from './steps.ts'

/** The interval for asking systemd, in case it did not signal their end. Its `TimeoutStopSec=` bounds the wait. */
const ASK_MS = 5_000
const ENDED = new Set(['inactive', 'failed'])

/**
 * `Stopping` tracks the instances of apps that are to be unloaded and still stop. They stay loaded and reported until
 * then: a roll-out must see when an old version has ended, and a reload of systemd without the file would drop the
 * remaining `ExecStop` and `ExecStopPost` commands. Other units are unloaded at once, as in the original.
 */
export class Stopping {
  readonly #systemd: Pick<UnitManager, 'statuses'>
  #names = new Set<string>()

  constructor(systemd: Pick<UnitManager, 'statuses'>) {
    this.#systemd = systemd
  }

  /** Tells whether a change in systemd may be the end of one of them. */
  get isWaiting(): boolean {
    return this.#names.size > 0
  }

  /** The time until the agent should look again. */
  get nextMs(): number {
    return this.isWaiting ? ASK_MS : Number.POSITIVE_INFINITY
  }

  /** `lingers` tells whether a unit that was just told to stop must stay loaded for now. */
  async lingers(name: string): Promise<boolean> {
    if (instanceOf(name) === undefined) return false
    // The signal of its end may come together with the answer.
    this.#names.add(name)
    const [status] = await this.#systemd.statuses([name])
    if (status === undefined || ENDED.has(status.active)) this.#names.delete(name)
    return this.#names.has(name)
  }

  /** `due` returns the steps without the unloading of units that still stop. */
  async due(steps: Step[]): Promise<Step[]> {
    if (this.#names.size === 0) return steps
    const asked = steps.flatMap(step => (this.#isHeldBack(step) ? [step.name] : []))
    const statuses = await this.#systemd.statuses(asked)
    // A unit that a person has started again is stopped again.
    this.#names = new Set(statuses.filter(({ active }) => active === 'deactivating').map(({ name }) => name))
    const due = steps.filter(step => !this.#isHeldBack(step))
    return due.every(({ type }) => type === 'reload') ? [] : due
  }

  #isHeldBack(step: Step): step is Extract<Step, { type: 'unload' }> {
    return step.type === 'unload' && this.#names.has(step.name)
  }
}
