import { Vigil } from './healing.ts'
import { Moves } from './relocate.ts'
import { type AppState, type FleetView, isHealthy, namesOf, reportsOf, stateOf, stateOn } from './view.ts'

/** `Timers` is all that a leader keeps in memory about one phase of an app. A new leader starts afresh. */
export class Timers {
  readonly key: string
  now: number
  /** When the phase began, or a unit last passed for the first time. */
  progressAt: number
  /** Since when all new units have been well. */
  wellSince: number
  /** How often each unit has ended, by `UNIT MACHINE-ID`. */
  readonly endings = new Map<string, number>()
  /** The state of the phase's `Task`. */
  task: 'running' | { made: string[]; point?: string | undefined } | { error: string } | undefined
  /** Only in the phase `running`. */
  vigil?: Vigil
  readonly moves = new Moves()
  readonly #passed = new Set<string>()
  readonly #hasEnded = new Set<string>()
  #restarting = new Set<string>()

  constructor(app: AppState, now: number) {
    this.key = Timers.keyOf(app)
    this.now = this.progressAt = this.wellSince = now
  }

  /** Timers last as long as this key. `watching` goes on with the counts of `rolling`. */
  static keyOf({ head }: AppState): string {
    const { phase, target, last, newHome, seed, deletesData, generation, transfer } = head
    return [
      phase === 'watching' ? 'rolling' : phase,
      target,
      last,
      newHome?.id,
      seed?.upload,
      deletesData,
      ...(transfer === undefined ? [] : [generation, transfer.step]),
    ].join()
  }

  /** `observe` must see every view, because a unit waits for its restart only a few seconds. */
  observe({ name: app, head, revisions }: AppState, view: FleetView, now: number): void {
    this.now = now
    if (head.phase === 'running' && revisions.has(head.target)) {
      this.vigil ??= new Vigil()
      this.vigil.observe(revisions.get(head.target)!, view, now)
    }
    if (revisions.has(head.good)) this.moves.observe(revisions.get(head.good)!, view, now)
    const services =
      revisions.get(head.target)?.services.filter(({ name }) => head.touched.includes(name)) ?? []
    const units = services.flatMap(service =>
      namesOf(app, service)
        .filter(name => view.units.has(name))
        .map(name => ({ name, service, state: stateOf(view, name) })),
    )
    const newcomers = units.filter(
      ({ name, state }) => state === 'starting' && !this.#passed.has(name) && !this.#hasEnded.has(name),
    )
    const restarting = new Set<string>()
    for (const { name, service, state } of units) {
      if (state === 'passed' && !this.#passed.has(name)) {
        this.#passed.add(name)
        this.progressAt = now
      }
      for (const report of reportsOf(view, name)) {
        if (report === undefined || stateOn(report) !== 'restarting') continue
        const key = `${name} ${report.machineID}`
        restarting.add(key)
        this.#hasEnded.add(name)
        // Many programs end until their database answers, and not every file says so by `depends_on`.
        if (!this.#restarting.has(key) && newcomers.every(other => other.service === service))
          this.endings.set(key, (this.endings.get(key) ?? 0) + 1)
      }
    }
    this.#restarting = restarting
    if (head.phase !== 'watching' || units.some(({ name }) => !isHealthy(view, name))) this.wellSince = now
  }
}
