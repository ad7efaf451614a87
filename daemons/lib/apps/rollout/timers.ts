import type { Work, WorkNote } from '../head.ts'
import { ENDINGS_MAX } from './failure.ts'
import { Vigil } from './healing.ts'
import { Moves } from './relocate.ts'
import { type AppState, type FleetView, isServing, namesOf, reportsOf, stateOf, stateOn } from './view.ts'
import { unitWork, workKey } from './work.ts'

const MINUTE_MS = 60_000
const TASK: Work = { kind: 'task' }

/** `Timers` is all that a leader keeps in memory about one phase of an app. A new leader starts afresh. */
export class Timers {
  readonly key: string
  now: number
  /** When the phase began, a unit last passed for the first time, or work last went on. */
  progressAt: number
  /** Since when all new units have served. */
  wellSince: number
  /** How often each unit has ended, by `UNIT MACHINE-ID`. */
  readonly endings = new Map<string, number>()
  /** The state of the phase's `Task`. */
  task: 'running' | { made: string[]; point?: string | undefined } | { error: string } | undefined
  /** Only in the phase `running`. */
  vigil?: Vigil
  readonly moves = new Moves()
  readonly #passed = new Set<string>()
  /** How often each unit has ended, also where that does not count towards a failure. */
  readonly #ends = new Map<string, number>()
  #restarting = new Set<string>()
  #unitWork: Work[] = []
  /** When each piece of work began, by `workKey`. A new leader goes on from the minutes in the head. */
  readonly #workSince = new Map<string, number>()
  #hasResult = false
  #isWell = false

  constructor(app: AppState, now: number) {
    this.key = Timers.keyOf(app)
    this.now = this.progressAt = this.wellSince = now
    for (const note of Timers.notesOf(app)) this.#workSince.set(workKey(note), now - note.minutes * MINUTE_MS)
  }

  /** Returns the notes on slow work that the head has for its present phase. */
  static notesOf(app: AppState): WorkNote[] {
    const { work } = app.head
    return work?.during === Timers.keyOf(app) ? work.notes : []
  }

  /** Lists the work that goes on, each with the time that it has run. */
  work(): (WorkNote & { ms: number })[] {
    return [...this.#unitWork, ...(this.task === 'running' ? [TASK] : [])].map(work => {
      const ms = this.now - (this.#workSince.get(workKey(work)) ?? this.now)
      return { ...work, minutes: Math.floor(ms / MINUTE_MS), ms }
    })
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
  observe(state: AppState, view: FleetView, now: number): void {
    const { name: app, head, revisions } = state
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
      ({ name, state }) => state === 'starting' && !this.#passed.has(name) && !this.#ends.has(name),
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
        if (!this.#restarting.has(key)) this.#ends.set(name, (this.#ends.get(name) ?? 0) + 1)
        // Many programs end until their database answers, and not every file says so by `depends_on`.
        if (!this.#restarting.has(key) && newcomers.every(other => other.service === service))
          this.endings.set(key, (this.endings.get(key) ?? 0) + 1)
      }
    }
    this.#restarting = restarting
    const wasWell = this.#isWell
    this.#isWell = services.every(
      service =>
        head.jobsDone.includes(service.name) ||
        namesOf(app, service).every(name => isServing(view, name) || head.done?.includes(name)),
    )
    if (!wasWell || !this.#isWell) this.wellSince = now
    this.#observeWork(head.phase === 'running' ? [] : unitWork(state, view))
  }

  /** Work that goes on is progress, so the deadline for a standstill counts from its end. */
  #observeWork(all: readonly Work[]): void {
    // A unit that keeps ending is created again and again, and gets nowhere.
    this.#unitWork = all.filter(
      ({ kind, unit = '' }) => kind !== 'create' || (this.#ends.get(unit) ?? 0) < ENDINGS_MAX,
    )
    // The task's time goes on while the leader asks again.
    const keys = [...this.#unitWork, TASK].map(workKey)
    for (const key of this.#workSince.keys()) if (!keys.includes(key)) this.#workSince.delete(key)
    for (const key of keys) if (!this.#workSince.has(key)) this.#workSince.set(key, this.now)
    const hasResult = typeof this.task === 'object'
    if (this.#unitWork.length > 0 || hasResult !== this.#hasResult) this.progressAt = this.now
    this.#hasResult = hasResult
  }
}
