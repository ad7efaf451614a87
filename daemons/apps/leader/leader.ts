import type { Head, WorkNote } from '#lib/apps/head.ts'
import { APPS_UNIT } from '#lib/apps/names.ts'
import { APPS_TEXT, hasAppsUnit } from '#lib/apps/rollout/fixtures.ts'
import { next } from '#lib/apps/rollout/next.ts'
import type { Fetch } from '#lib/apps/rollout/relocate.ts'
import { batchesOf, type Decision, type Task } from '#lib/apps/rollout/steps.ts'
import { Timers } from '#lib/apps/rollout/timers.ts'
import type { AppState } from '#lib/apps/rollout/view.ts'
import { workKey } from '#lib/apps/rollout/work.ts'
import { describeFailure } from '#lib/errors.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import { printable } from '#lib/printable.ts'
import type { Clock } from '#lib/time/clock.ts'
import { Wakeup } from '#lib/time/wakeup.ts'
import { type AppStore, HeadChanged } from '../store/store.ts'
import { type Fleet, type Site, SiteAway, type Watcher } from '../world.ts'
import { Lease } from './lease.ts'

/** Timers are checked this often during a roll-out or a move, and while a container is unhealthy. */
const TICK_MS = 1_000
const IDLE_MS = 60_000
const RETRY_MS = 3_000
/** A machine that answered for this long has worked, so its restart does not end the wait for it. */
const WORKED_MS = 3 * 60_000
const LAST_LINES = 20
const LINE_LENGTH_MAX = 500
/** The notes on slow work appear within one line of a listing. */
const NOTES_MAX = 5
const NOTE_LENGTH_MAX = 120

export interface LeaderOptions {
  store: AppStore
  keys: KeyStore
  fleet: Fleet
  siteOf(machineId: string): Site
  clock: Clock
  machineId: string
  log(line: string): void
  watchers?: readonly Watcher[]
  /** Adds to a head, before it is written, how the app's routes answer. */
  noteAnswers?(before: AppState, head: Head): Promise<Head>
  /** Replaces `next`, so that the simulation can plant mistakes. */
  decide?: typeof next
}

/** `Leader` carries out the roll-outs of all apps while this machine holds the lease. */
export class Leader {
  readonly #options: LeaderOptions
  readonly #lease: Lease
  readonly #wakeup = new Wakeup()
  readonly #timers = new Map<string, Timers>()
  /** The apps, and `APPS_UNIT`, for which a move is under way. A slow one holds up no other. */
  readonly #busy = new Set<string>()
  readonly #troubles = new Map<string, string>()

  constructor(options: LeaderOptions) {
    this.#options = options
    this.#lease = new Lease('rollout', {
      ...options,
      isUnreachable: machineId => options.fleet.view()?.unreachable?.has(machineId) === true,
    })
  }

  get isLeading(): boolean {
    return this.#lease.isHeld
  }

  async run(signal: AbortSignal): Promise<void> {
    const { store, fleet, clock, watchers = [] } = this.#options
    const wanted = new Wakeup()
    let [wasNeeded, lostBefore] = [false, 0]
    const onChange = (): void => {
      this.#observe()
      this.#wakeup.request()
      const lost = fleet.view()?.unreachable?.size ?? lostBefore
      if ((!wasNeeded && this.#isNeeded()) || lost > lostBefore) wanted.request()
      lostBefore = lost
    }
    const subscriptions = [store, fleet, ...watchers].map(source => source.onChange(onChange))
    const leaseLoop = (async () => {
      while (!signal.aborted) {
        wasNeeded = this.#isNeeded()
        const pauseMs = wasNeeded ? await this.#lease.tend(signal) : IDLE_MS
        this.#wakeup.request()
        await wanted.wait(clock, pauseMs, signal)
      }
    })()
    while (!signal.aborted) {
      this.#observe()
      const dueMs = this.#reconcile(signal)
      const isTicking = this.#timers
        .values()
        .some(({ vigil, moves }) => (vigil?.isWaiting ?? true) || moves.isWaiting)
      await this.#wakeup.wait(clock, Math.min(dueMs, isTicking ? TICK_MS : IDLE_MS), signal)
    }
    await leaseLoop
    for (const end of subscriptions) end()
  }

  /** A machine whose fleetd is away lets the lease go to another. */
  #isNeeded(): boolean {
    const [apps, view] = [this.#options.store.apps(), this.#options.fleet.view()]
    if (apps === undefined || view === undefined) return false
    return hasAppsUnit(view) || this.#wantsAppd(apps) === true
  }

  /** Returns undefined while a watcher cannot tell. */
  #wantsAppd(apps: ReadonlyMap<string, AppState>): boolean | undefined {
    const needs = (this.#options.watchers ?? []).map(watcher => watcher.isWanted())
    if (needs.includes(true) || apps.values().some(({ head }) => head.phase !== 'removed')) return true
    return needs.includes(undefined) ? undefined : false
  }

  #observe(): void {
    const { store, fleet, clock } = this.#options
    const [apps, view] = [store.apps(), fleet.view()]
    // Time without etcd or fleet does not count against a roll-out.
    if (!this.#lease.isHeld || apps === undefined || view === undefined) {
      this.#timers.clear()
      return
    }
    for (const [name, { key }] of this.#timers) {
      const app = apps.get(name)
      if (app === undefined || key !== Timers.keyOf(app)) this.#timers.delete(name)
    }
    for (const app of apps.values()) {
      if (['failed', 'removed'].includes(app.head.phase)) continue
      if (!this.#timers.has(app.name)) this.#timers.set(app.name, new Timers(app, clock.now()))
      this.#timers.get(app.name)!.observe(app, view, clock.now())
    }
  }

  /** Returns the time until a decision changes by itself. */
  #reconcile(signal: AbortSignal): number {
    const { store, fleet, clock, decide = next } = this.#options
    const [apps, view] = [store.apps(), fleet.view()]
    let dueMs = IDLE_MS
    if (!this.#lease.isHeld || apps === undefined || view === undefined) return dueMs
    const isWanted = store.unreadable().size > 0 || this.#wantsAppd(apps)
    if (isWanted !== undefined && (isWanted ? !view.units.has(APPS_UNIT) : hasAppsUnit(view)))
      this.#begin(APPS_UNIT, signal, () =>
        isWanted ? fleet.launch(APPS_UNIT, APPS_TEXT) : fleet.destroy(APPS_UNIT),
      )
    for (const app of [...apps.values()]) {
      if (this.#busy.has(app.name)) continue
      const timers = this.#timers.get(app.name) ?? new Timers(app, clock.now())
      try {
        const decision = decide(app, view, timers)
        dueMs = Math.min(dueMs, decision.dueMs ?? dueMs)
        if (decision.task !== undefined && timers.task === undefined)
          void this.#work(app, decision.task, timers, signal)
        for (const fetch of decision.fetches ?? []) void this.#getImage(app, fetch, timers)
        if (decision.head !== undefined || decision.steps.length > 0 || decision.restarts !== undefined)
          this.#begin(app.name, signal, () => this.#carryOut(app, decision, timers))
        else this.#noteWork(app, timers, signal)
      } catch (error) {
        this.#begin(app.name, signal, () => Promise.reject(error))
      }
    }
    return dueMs
  }

  #begin(name: string, signal: AbortSignal, work: () => Promise<void>): void {
    if (this.#busy.has(name)) return
    const { store, clock, log } = this.#options
    this.#busy.add(name)
    const mend = async (error: unknown): Promise<void> => {
      if (error instanceof HeadChanged)
        return void (await store.read(name).catch(() => clock.sleep(RETRY_MS, signal)))
      const line = describeFailure(error) ?? String((error as Error)?.stack ?? error)
      if (this.#troubles.get(name) !== line && !signal.aborted) log(`${name}: ${line}`)
      this.#troubles.set(name, line)
      await clock.sleep(RETRY_MS, signal)
    }
    void work()
      .then(() => void this.#troubles.delete(name), mend)
      .then(() => {
        this.#busy.delete(name)
        this.#wakeup.request()
      })
  }

  async #carryOut(
    before: AppState,
    { head, blamed, steps, restarts = [] }: Decision,
    timers: Timers,
  ): Promise<void> {
    const { store, fleet, log } = this.#options
    if (head === null) return await store.remove(before)
    if (head !== undefined) {
      const noted = (await this.#options.noteAnswers?.(before, head)) ?? head
      const app = await store.write(before.name, before, await this.#withLines(noted, blamed))
      if (head.phase === before.head.phase) return
      log(`${app.name}: ${head.phase}${head.target === 0 ? '' : `, revision ${head.target}`}`)
      if (['running', 'failed', 'removed'].includes(head.phase)) await store.prune(app)
      return
    }
    let app = before
    for (const batch of batchesOf(steps)) {
      // Rewriting the head proves that no other leader and no user has acted since the decision.
      app = await store.write(app.name, app, app.head)
      const taken = batch.map(step =>
        step.kind === 'launch' ? fleet.launch(step.unit, step.text) : fleet.destroy(step.unit),
      )
      // The next decision must not come while a step is still under way.
      await Promise.allSettled(taken)
      await Promise.all(taken)
    }
    for (const restart of restarts) {
      app = await store.write(app.name, app, app.head)
      await fleet.restart?.(restart.unit, restart.machineId)
      timers.vigil?.note(restart)
      log(`${app.name}: restarting ${restart.unit}, which stays unhealthy`)
    }
  }

  /** Writes to the head, each minute, how long slow work has run. Any machine can then tell, and alert. */
  #noteWork(app: AppState, timers: Timers, signal: AbortSignal): void {
    const { store, fleet } = this.#options
    const slow = timers
      .work()
      .filter(({ minutes }) => minutes > 0)
      .sort((a, b) => b.ms - a.ms)
    const notes = slow.slice(0, NOTES_MAX).map(({ ms: _, ...note }): WorkNote => note)
    const textOf = (all: readonly WorkNote[]): string =>
      all.map(one => `${workKey(one)} ${one.minutes}`).join()
    const { work, ...head } = app.head
    if (notes.length === 0 ? work === undefined : textOf(notes) === textOf(Timers.notesOf(app))) return
    const withLine = async (note: WorkNote): Promise<WorkNote> => {
      if (note.unit === undefined) return note
      const [line] = await fleet.lastLines(note.unit, note.machineId!, 1).catch(() => [])
      return line === undefined ? note : { ...note, line: printable(line.slice(0, NOTE_LENGTH_MAX)) }
    }
    this.#begin(app.name, signal, async () => {
      const noted = { during: timers.key, notes: await Promise.all(notes.map(withLine)) }
      await store.write(app.name, app, notes.length === 0 ? head : { ...head, work: noted })
    })
  }

  async #withLines(head: Head, blamed: Decision['blamed']): Promise<Head> {
    if (blamed === undefined || head.failure === undefined) return head
    const lines = await this.#options.fleet
      .lastLines(blamed.unit, blamed.machineId, LAST_LINES)
      .catch(error => [`(its journal cannot be read: ${describeFailure(error) ?? error})`])
    return {
      ...head,
      failure: { ...head.failure, lines: lines.map(line => printable(line.slice(0, LINE_LENGTH_MAX))) },
    }
  }

  async #getImage({ name, head, revisions }: AppState, fetch: Fetch, { moves }: Timers): Promise<void> {
    const { siteOf, log } = this.#options
    moves.note(fetch, 'asked')
    try {
      await siteOf(fetch.machineId).fetchImages(revisions.get(head.good)!, [fetch.service])
      moves.note(fetch, 'done')
    } catch (error) {
      moves.note(fetch, 'failed')
      log(`${name}: ${fetch.service} is not moved yet: ${describeFailure(error) ?? error}`)
    }
    this.#wakeup.request()
  }

  async #work(
    { name, head, revisions }: AppState,
    task: Task,
    timers: Timers,
    signal: AbortSignal,
  ): Promise<void> {
    const { siteOf, clock } = this.#options
    const beganAt = clock.now()
    timers.task = 'running'
    try {
      const site = siteOf(task.home.id)
      if (task.kind === 'delete') {
        await site.deleteData(name, head.made)
        timers.task = { made: [] }
      } else if (task.kind === 'transfer') {
        timers.task = await site.transfer!(name, head.generation ?? 0, head.transfer!.step)
      } else {
        const target = revisions.get(head.target)!
        await site.fetchImages(
          target,
          target.services.filter(({ isAtHome }) => isAtHome).map(({ name }) => name),
        )
        // The user may have turned the roll-out back during the pull.
        if (this.#timers.get(name) !== timers) return
        const point = head.needsPoint ? await site.makePoint?.(name, head.target) : undefined
        const made = await site.makeData(target, head.newHome === undefined ? head.made : [], head.seed)
        timers.task = { made, point }
      }
    } catch (error) {
      if (error instanceof SiteAway) {
        if (clock.now() - beganAt > WORKED_MS) timers.progressAt = clock.now()
        await clock.sleep(RETRY_MS, signal)
        timers.task = undefined
      } else timers.task = { error: describeFailure(error) ?? String(error) }
    }
    this.#wakeup.request()
  }
}
