import { bare, newestFirst, type Stored } from '#lib/apps/backup/points.ts'
import { type KeeperRecord, type Machine, NO_KEEPER, writableOffsite } from '#lib/apps/backup/records.ts'
import { expendable, missing, surplus } from '#lib/apps/backup/retention.ts'
import { CROWDED_PART, ROOMY_PART, spareBytes } from '#lib/apps/backup/schedule.ts'
import { type Keep, policyOf } from '#lib/apps/backup/settings.ts'
import type { Point } from '#lib/apps/backup/shapes.ts'
import { defined } from '#lib/apps/backup/status.ts'
import { UserError } from '#lib/errors.ts'
import { namesIn } from '#lib/host/files.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { Turns } from '#lib/turns.ts'
import { Lease } from '../../leader/lease.ts'
import type { Repository } from '../restic/host/repository.ts'
import type { Context } from './context.ts'
import type { Places } from './places.ts'
import type { Shelf } from './shelf.ts'
import { problemOf, reasonOf } from './work.ts'

export const DAY_MINUTES = 24 * 60
const RETRY_MINUTES = 5
/** A former backup machine offers its points again after this long. */
const OFFER_MINUTES = 60

/** `Opened` tells a home where its next point goes on. */
export interface Opened {
  /** The ID of the newest whole point in the repository. */
  parent?: string | undefined
  /** The newest point that is known, in any place. */
  newest?: Point | undefined
}

/** `Keeper` is the backup machine of some apps: it sends their points off-site, and forgets old ones. */
export class Keeper {
  /** Copies and pruning take turns, since a copy reads without a lock. */
  readonly turns = new Turns()
  /** The apps whose repositories are being checked or tested, and so are not pruned. */
  readonly inUse = new Set<string>()
  readonly #context: Context
  readonly #places: Places
  readonly #shelf: Shelf
  readonly #inits = new Turns()
  /** By app, the state of its repository at the last copy. */
  readonly #seen = new Map<string, string>()
  /** By some work, the time before which it is not tried again. */
  readonly #retryAt = new Map<string, number>()

  constructor(context: Context, places: Places, shelf: Shelf) {
    this.#context = context
    this.#places = places
    this.#shelf = shelf
  }

  /** Names the apps whose backup machine this is. */
  apps(): string[] {
    const { records, machine } = this.#context
    return records.apps().filter(app => {
      const { on, last } = records.get(`home.${app}`)!
      return on?.id === machine.id && last !== undefined
    })
  }

  recordOf(app: string): KeeperRecord {
    const now = Date.now()
    return this.#context.records.get(`keeper.${app}`) ?? { ...NO_KEEPER, tidiedAt: now, checkedAt: now }
  }

  note(app: string, changes: { [Key in keyof KeeperRecord]?: KeeperRecord[Key] | undefined }): Promise<void> {
    return this.#context.records.put(
      `keeper.${app}`,
      defined<KeeperRecord>({ ...this.recordOf(app), ...changes }),
    )
  }

  /** Returns the repositories that this machine looks after. The home writes to the first. */
  async repositoriesOf(app: string): Promise<Repository[]> {
    const { records } = this.#context
    const [offsite, { isDirect = false } = {}] = [writableOffsite(records), records.get(`home.${app}`)]
    const isFilled =
      offsite !== undefined && (isDirect || this.recordOf(app).offsite?.place === offsite.since)
    return [
      ...(isDirect ? [] : [this.#places.own(app)]),
      ...(isFilled ? [await this.#places.offsite(offsite, app)] : []),
    ]
  }

  /** Makes sure that the repository for a home's points exists. */
  async open(app: string, isDirect: boolean): Promise<Opened> {
    const { offsite } = this.#context.records.get('settings') ?? {}
    let known: Stored[] = []
    // Another place has the chunker of the app's points, and their last number.
    const like = async (): Promise<Repository | undefined> => {
      const sites = (await this.#places.sites().catch(() => [])).filter(site =>
        site.repositories.includes(app),
      )
      const others = sites.map(site => this.#places.on(site, app))
      for (const other of [...(offsite ? [await this.#places.offsite(offsite, app)] : []), ...others]) {
        const points = await other.wholePoints().catch(() => undefined)
        known = points ?? []
        if (points !== undefined) return other
      }
      return undefined
    }
    const points = isDirect
      ? (await this.#openOffsite(app, undefined)).points
      : ((await (await this.#shelf.ensure(app, like)).wholePoints()) ?? [])
    const [newest] = [...points, ...known].sort(newestFirst)
    return { parent: points[0]?.id, newest: newest && bare(newest) }
  }

  async look(): Promise<void> {
    const { minuteMs } = this.#context
    for (const app of this.apps()) {
      await this.#attempt(`copy ${app}`, RETRY_MINUTES, () => this.copy(app))
      if (
        Math.abs(Date.now() - this.recordOf(app).tidiedAt) >= DAY_MINUTES * minuteMs &&
        !this.inUse.has(app)
      )
        await this.#attempt(`prune ${app}`, OFFER_MINUTES, () => this.turns.take(() => this.#tidy(app)))
    }
    await this.#makeRoom()
    for (const app of await this.#shelf.apps()) await this.#handOver(app)
  }

  /** Sends the new points off-site, the newest first. @throws UserError */
  copy(app: string): Promise<void> {
    return this.turns.take(async () => {
      const { records } = this.#context
      const [offsite, home] = [writableOffsite(records), records.get(`home.${app}`)]
      const files = await namesIn(`${this.#shelf.pathOf(app)}/snapshots`)
      const state = [offsite?.since, home?.last?.number, this.recordOf(app).damage?.at, ...files].join()
      if (this.#seen.get(app) === state) return
      if (home?.isDirect) {
        const copy = offsite &&
          home.last &&
          home.place === `offsite ${offsite.since}` && { point: home.last, place: offsite.since }
        await this.note(app, { bytes: undefined, offsiteProblem: undefined, ...(copy && { offsite: copy }) })
      } else {
        await this.note(app, { bytes: await this.#shelf.bytesOf(app) })
        if (offsite !== undefined) await this.#sendOffsite(app, offsite.since)
      }
      this.#seen.set(app, state)
    })
  }

  /** Copies the points of a former backup machine, which may then delete its own. */
  collect(app: string, from: Machine): Promise<void> {
    return this.turns.take(async () => {
      if (!this.apps().includes(app)) throw new UserError(`this is not the backup machine of ${app}`)
      const { isDirect } = this.#context.records.get(`home.${app}`)!
      const [source, [own]] = [this.#places.on(from, app), await this.repositoriesOf(app)]
      if (own === undefined) throw new UserError(`${app} has no repository to write to`)
      // The way through appd refuses what the disk has no room for.
      const target = isDirect ? own : this.#places.on(this.#places.self(), app)
      await target.copyFrom(
        source,
        missing((await source.wholePoints()) ?? [], await own.points(), this.#keepOf(app)),
      )
    })
  }

  async #sendOffsite(app: string, place: number): Promise<void> {
    try {
      const own = this.#places.own(app)
      const lasting = (await own.wholePoints())?.filter(({ cause }) => cause !== 'move') ?? []
      const { repository, points } = await this.#openOffsite(app, own)
      const [newest, ...older] = missing(lasting, points, this.#keepOf(app))
      if (newest !== undefined) await repository.copyFrom(own, [newest])
      const [point] = [...points, ...(newest ? [newest] : [])].sort(newestFirst)
      if (point !== undefined) await this.note(app, { offsite: { point: bare(point), place } })
      await repository.copyFrom(own, older)
      await this.note(app, { offsiteProblem: undefined })
    } catch (error) {
      await this.note(app, {
        offsiteProblem: problemOf(this.recordOf(app).offsiteProblem, reasonOf(error, this.#context)),
      })
      throw error
    }
  }

  /** A repository that has had points is never recreated: its disk may only be unmounted. */
  async #openOffsite(
    app: string,
    like: Repository | undefined,
  ): Promise<{ repository: Repository; points: Stored[] }> {
    const offsite = writableOffsite(this.#context.records)
    if (offsite === undefined) throw new UserError('there is no off-site place to write to')
    const repository = await this.#places.offsite(offsite, app)
    const points = await repository.wholePoints()
    if (points === undefined && this.recordOf(app).offsite?.place === offsite.since)
      throw new UserError(
        `the repository of ${app} is gone from ${repository.access.place}`,
        'bring it back, or start a new one with fleetctl backups --to',
      )
    if (points === undefined) await this.#inits.take(() => this.#init(app, repository, like))
    return { repository, points: points ?? [] }
  }

  /** Two runs of `restic init` at once leave two keys, of which one opens nothing. */
  async #init(app: string, repository: Repository, like: Repository | undefined): Promise<void> {
    const { records, machine, signal } = this.#context
    const lease = new Lease(`init.${app}`, { ...this.#context, clock, machineId: machine.id })
    if (records.isFresh) await lease.tend(signal)
    if (records.isFresh && !lease.isHeld)
      throw new UserError(`another machine is making the off-site repository of ${app}`)
    if ((await repository.wholePoints()) === undefined) await repository.init(like)
  }

  async #tidy(app: string): Promise<void> {
    for (const repository of await this.repositoriesOf(app))
      await repository.forget(surplus(await repository.points(), this.#keepOf(app)))
    await this.note(app, { tidiedAt: Date.now() })
    this.#seen.delete(app)
  }

  /** `#makeRoom` forgets one batch of each app's points at a look, until the disk has room again. */
  async #makeRoom(): Promise<void> {
    const { machine, records, minuteMs } = this.#context
    const apps = this.apps().filter(app => !records.get(`home.${app}`)!.isDirect)
    for (const app of apps) {
      const [usage, { room }] = [await this.#shelf.usage(), this.recordOf(app)]
      if (spareBytes(usage, CROWDED_PART) > 0) {
        const isOver =
          spareBytes(usage, ROOMY_PART) > 0 || Date.now() - (room?.at ?? 0) > DAY_MINUTES * minuteMs
        if (isOver) await this.note(app, { room: undefined })
        continue
      }
      if (this.inUse.has(app)) continue
      await this.#attempt(`room ${app}`, RETRY_MINUTES, async () => {
        const own = this.#places.own(app)
        const doomed = await this.turns.take(async () => {
          const points = expendable(await own.points(), this.#keepOf(app))
          // A point that was refused has left packs behind, also if there is nothing to forget.
          await own.forget(points)
          return points
        })
        const isRefusing = spareBytes(await this.#shelf.usage()) <= 0
        const fate = isRefusing ? 'takes no new points' : 'forgets points early'
        const why = `it leaves a fifth of its disk free, and so ${fate}. Free some room there, or choose another machine with --on`
        await this.note(app, { room: { ...problemOf(room, why), at: Date.now() } })
        if (doomed.length === 0) throw new UserError(`${machine.name} has no point of ${app} left to forget`)
      })
    }
  }

  async #handOver(app: string): Promise<void> {
    const { records, machine, fleet } = this.#context
    const { on, isDirect } = records.get(`home.${app}`) ?? {}
    const isKept = (): boolean => {
      const now = records.get(`home.${app}`)
      return !records.isFresh || now?.on === undefined || (now.on.id === machine.id && !now.isDirect)
    }
    if (isKept() || !(isDirect || fleet.view()?.machines.has(on!.id))) return
    // A home opens the repository a moment before it names this machine.
    if (!this.#retryAt.has(`offer ${app}`))
      this.#retryAt.set(`offer ${app}`, performance.now() + RETRY_MINUTES * this.#context.minuteMs)
    await this.#attempt(`offer ${app}`, OFFER_MINUTES, async () => {
      const list = async () => (await namesIn(`${this.#shelf.pathOf(app)}/snapshots`)).join()
      const before = await list()
      await this.#places.ask(on!, app, 'collect', { from: this.#places.self() })
      if (!isKept() && (await list()) === before) await this.#shelf.remove(app)
    })
  }

  /** A failure is logged, and the work rests for some minutes. */
  async #attempt(work: string, minutes: number, run: () => Promise<void>): Promise<void> {
    const { minuteMs, log, signal } = this.#context
    if (performance.now() < (this.#retryAt.get(work) ?? 0)) return
    try {
      await run()
      this.#retryAt.delete(work)
    } catch (error) {
      this.#retryAt.set(work, performance.now() + minutes * minuteMs)
      if (!signal.aborted) log(`backups: ${work}: ${reasonOf(error, this.#context)}`)
    }
  }

  #keepOf(app: string): Keep {
    return policyOf(this.#context.records.get('settings'), app).keep
  }
}
