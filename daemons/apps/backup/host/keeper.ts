import { isOfDrill } from '#lib/apps/backup/drill.ts'
import { dueOffsite, type IntervalScene, isIntervalOver, offsiteEveryOf } from '#lib/apps/backup/interval.ts'
import { bare, newestFirst, type Stored } from '#lib/apps/backup/points.ts'
import { type KeeperRecord, type Machine, NO_KEEPER, writableOffsite } from '#lib/apps/backup/records.ts'
import { missing } from '#lib/apps/backup/retention.ts'
import { CROWDED_PART, ROOMY_PART, spareBytes } from '#lib/apps/backup/schedule.ts'
import { policyOf } from '#lib/apps/backup/settings.ts'
import type { Point } from '#lib/apps/backup/shapes.ts'
import { defined } from '#lib/apps/backup/status.ts'
import { UserError } from '#lib/errors.ts'
import { namesIn } from '#lib/host/files.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { Turns } from '#lib/turns.ts'
import { Lease } from '../../leader/lease.ts'
import type { Repository } from '../restic/host/repository.ts'
import type { Context } from './context.ts'
import { type CollectAnswer, collect, isFormer, offer } from './handover.ts'
import { UploadMeter } from './meter.ts'
import type { Places } from './places.ts'
import { Remover, retentionOf } from './remover.ts'
import type { Shelf } from './shelf.ts'
import { problemOf, reasonOf } from './work.ts'

export const DAY_MINUTES = 24 * 60
const RETRY_MINUTES = 5
/** Pruning, and the offer of a former backup machine, are tried again after this long. */
const OFFER_MINUTES = 60

/** `Opened` tells a home where its next backup goes on. */
export interface Opened {
  /** The ID of the newest whole backup in the repository. */
  parent?: string | undefined
  /** The newest backup that is known, in any place. */
  newest?: Point | undefined
}

/** `Keeper` is this machine as the backup machine of some apps: it copies their backups off-site, and prunes old ones. */
export class Keeper {
  /** Copies and pruning take turns, since a copy reads without a lock. */
  readonly turns = new Turns()
  /** The apps whose repositories are being checked or tested, and so are not pruned. */
  readonly inUse = new Set<string>()
  readonly remover: Remover
  readonly #context: Context
  readonly #places: Places
  readonly #shelf: Shelf
  readonly #meter: UploadMeter
  readonly #inits = new Turns()
  /** By app, the state of its repository at the last copy. */
  readonly #seen = new Map<string, string>()
  /** By some work, the time before which it is not tried again. */
  readonly #retryAt = new Map<string, number>()

  constructor(context: Context, places: Places, shelf: Shelf) {
    this.#context = context
    this.#places = places
    this.#shelf = shelf
    this.#meter = new UploadMeter(context, (app, uploads) => this.note(app, { uploads }))
    this.remover = new Remover(context, shelf)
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

  /** Returns the repositories that this machine maintains. The home writes to the first. */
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

  /** Returns the app's repositories that this machine does not maintain, such as that of a former backup machine. */
  async othersOf(app: string): Promise<Repository[]> {
    const { records, machine } = this.#context
    const [sites, { offsite, isTrial } = {}] = [await this.#places.sites(), records.get('settings')]
    const isOwn = (id: string): boolean => id === machine.id && !records.get(`home.${app}`)?.isDirect
    return [
      ...sites.flatMap(site =>
        site.repositories.includes(app) && !isOwn(site.id) ? this.#places.on(site, app) : [],
      ),
      ...(offsite && isTrial ? [await this.#places.offsite(offsite, app)] : []),
    ]
  }

  /** Makes sure that the repository for a home's backups exists. */
  async open(app: string, isDirect: boolean): Promise<Opened> {
    const { offsite } = this.#context.records.get('settings') ?? {}
    let known: Stored[] = []
    // Another place has the chunker of the app's backups, and their last number.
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

  /** Copies off-site, prunes and hands over whatever is due. */
  async look(): Promise<void> {
    const { minuteMs } = this.#context
    for (const app of this.apps()) {
      await this.#attempt(`copy ${app}`, RETRY_MINUTES, () => this.copy(app))
      // A crowded disk is pruned sooner, and by the same rules.
      const minutes = (await this.#watchRoom(app)) ? OFFER_MINUTES : DAY_MINUTES
      if (Math.abs(Date.now() - this.recordOf(app).tidiedAt) >= minutes * minuteMs && !this.inUse.has(app))
        await this.#attempt(`prune ${app}`, OFFER_MINUTES, () => this.turns.take(() => this.#prune(app)))
    }
    for (const app of await this.#shelf.apps()) await this.#handOver(app)
  }

  /** Sends the backups that are due off-site, the newest first. @throws UserError */
  copy(app: string): Promise<void> {
    return this.turns.take(async () => {
      const { records } = this.#context
      const [offsite, home] = [writableOffsite(records), records.get(`home.${app}`)]
      const files = await namesIn(`${this.#shelf.pathOf(app)}/snapshots`)
      const interval = this.#intervalOf(app)
      const due = [interval.everyMs, home?.last && isIntervalOver(home.last, interval)]
      const state = [
        offsite?.since,
        home?.last?.number,
        this.recordOf(app).damage?.at,
        ...due,
        ...files,
      ].join()
      if (this.#seen.get(app) === state) return
      if (home?.isDirect) {
        const copy = offsite &&
          home.last &&
          home.place === `offsite ${offsite.since}` && { point: home.last, place: offsite.since }
        await this.note(app, { bytes: undefined, offsiteProblem: undefined, ...(copy && { offsite: copy }) })
        // Without a parent, the first full copy is under way.
        if (offsite && copy && home.parent !== undefined)
          await this.#meter.end(app, await this.#places.offsite(offsite, app), copy.point)
      } else {
        this.#meter.cancel(app)
        await this.note(app, { bytes: await this.#shelf.bytesOf(app) })
        if (offsite !== undefined) await this.#sendOffsite(app, offsite.since, interval)
      }
      this.#seen.set(app, state)
    })
  }

  /** Copies the backups of a former backup machine, which may then delete its own. */
  collect(app: string, from: Machine, isKept = false): Promise<CollectAnswer> {
    return this.turns.take(async () => {
      if (!this.apps().includes(app)) throw new UserError(`this is not the backup machine of ${app}`)
      const [own] = await this.repositoriesOf(app)
      if (own === undefined) throw new UserError(`${app} has no repository to write to`)
      return await collect(this.#context, this.#places, app, from, own, isKept)
    })
  }

  /** Makes an app's off-site repository, unless another machine does. @throws UserError */
  initOffsite(app: string, repository: Repository, like: Repository | undefined): Promise<void> {
    return this.#inits.take(() => this.#init(app, repository, like))
  }

  #intervalOf(app: string): IntervalScene {
    const { records, minuteMs } = this.#context
    const home = records.get(`home.${app}`)
    const everyMs = offsiteEveryOf(policyOf(records.get('settings'), app), home, minuteMs)
    return { ...retentionOf(this.#context, app), everyMs, now: Date.now(), begunAt: home?.begunAt }
  }

  async #sendOffsite(app: string, place: number, interval: IntervalScene): Promise<void> {
    try {
      const [own, settings] = [this.#places.own(app), this.#context.records.get('settings')]
      const mayGo = (point: Stored): boolean =>
        point.cause !== 'move' && !point.isDamaged && !isOfDrill(settings, app, point)
      const lasting = (await own.wholePoints())?.filter(mayGo) ?? []
      const { repository, points } = await this.#openOffsite(app, own)
      const retention = retentionOf(this.#context, app)
      const due = missing(dueOffsite(lasting, points, interval), points, retention.keep, retention)
      const [[newest, ...older], [last]] = [due, points]
      // The first copy, and the history that follows it, are not repeated each month.
      const isRoutine = last && newest && due.every(point => newestFirst(point, last) < 0)
      if (isRoutine) await this.#meter.begin(app, repository, last)
      // One backup that cannot be read must not keep the others from leaving this machine.
      const failure = newest && (await repository.copyEach(own, [newest]))
      const noteNewest = async (sent: readonly Stored[]): Promise<void> => {
        const [point] = [...sent].sort(newestFirst)
        if (point !== undefined) await this.note(app, { offsite: { point: bare(point), place } })
      }
      await noteNewest([...points, ...(newest && !failure ? [newest] : [])])
      const later = await repository.copyEach(own, older)
      if (failure && older.length > 0) await noteNewest((await repository.wholePoints()) ?? [])
      if (failure ?? later) throw failure ?? later
      await this.note(app, { offsiteProblem: undefined })
      if (isRoutine) await this.#meter.end(app, repository, newest)
    } catch (error) {
      await this.note(app, {
        offsiteProblem: problemOf(this.recordOf(app).offsiteProblem, reasonOf(error, this.#context)),
      })
      throw error
    }
  }

  /** A repository that has had backups is never recreated: its disk may only be unmounted. */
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
        `the repository of ${app}, or its file config, is gone from ${repository.access.place}`,
        'bring it back, or start a new one in another folder with fleetctl backups --to URL',
      )
    if (points === undefined) await this.initOffsite(app, repository, like)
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

  /** `#prune` prunes each repository, also if another fails. */
  async #prune(app: string): Promise<void> {
    // A check may have begun while this waited for its turn.
    if (this.inUse.has(app)) return
    const reasons = await this.remover.expire(app, await this.repositoriesOf(app))
    this.#seen.delete(app)
    if (reasons.length === 0) return await this.note(app, { tidiedAt: Date.now(), pruneProblem: undefined })
    await this.note(app, { pruneProblem: problemOf(this.recordOf(app).pruneProblem, reasons.join('; ')) })
    throw new UserError(reasons.join('; '))
  }

  /** `#watchRoom` reports a crowded disk, and tells whether it is one. No backup is forgotten for room. */
  async #watchRoom(app: string): Promise<boolean> {
    const { records, minuteMs } = this.#context
    const [usage, { room }] = [await this.#shelf.usage(), this.recordOf(app)]
    const { isDirect } = records.get(`home.${app}`) ?? {}
    const isOld = (minutes: number): boolean => Math.abs(Date.now() - (room?.at ?? 0)) > minutes * minuteMs
    if (isDirect || spareBytes(usage, CROWDED_PART) > 0) {
      const isOver = isDirect || spareBytes(usage, ROOMY_PART) > 0 || isOld(DAY_MINUTES)
      if (room !== undefined && isOver) await this.note(app, { room: undefined })
      return false
    }
    const fate = spareBytes(usage) <= 0 ? 'takes no new backups' : 'will soon take no new backups'
    const why = `it leaves a fifth of its disk free, and so ${fate}. Free some room there, lower --keep, or choose another machine with --on`
    if (room?.why !== why || isOld(OFFER_MINUTES))
      await this.note(app, { room: { ...problemOf(room, why), at: Date.now() } })
    return true
  }

  async #handOver(app: string): Promise<void> {
    const { records, fleet, minuteMs } = this.#context
    const { on, isDirect, crowded } = records.get(`home.${app}`) ?? {}
    if (!isFormer(this.#context, app)) return void this.#retryAt.delete(`offer ${app}`)
    if (!isDirect && !fleet.view()?.machines.has(on!.id)) return
    // A home opens the repository a moment before it names this machine. And a disk may be full for an hour, which is
    // no reason to give up the second copy.
    const minutes = crowded ? DAY_MINUTES : RETRY_MINUTES
    if (!this.#retryAt.has(`offer ${app}`))
      this.#retryAt.set(`offer ${app}`, performance.now() + minutes * minuteMs)
    await this.#attempt(`offer ${app}`, OFFER_MINUTES, () =>
      offer(this.#context, this.#places, this.remover, app),
    )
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
}
