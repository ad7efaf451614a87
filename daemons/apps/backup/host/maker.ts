import { placeOf } from '#lib/apps/archive/manifest.ts'
import { encodeManifest, sentImages } from '#lib/apps/backup/manifest.ts'
import { tagsOf } from '#lib/apps/backup/points.ts'
import { type HomeRecord, hasPointOf, writableOffsite } from '#lib/apps/backup/records.ts'
import { dueIn, everyOf, isAhead } from '#lib/apps/backup/schedule.ts'
import { policyOf } from '#lib/apps/backup/settings.ts'
import type { Point } from '#lib/apps/backup/shapes.ts'
import { shrinkOf } from '#lib/apps/backup/shrinking.ts'
import { defined } from '#lib/apps/backup/status.ts'
import { UserError } from '#lib/errors.ts'
import { Turns } from '#lib/turns.ts'
import { STATUS } from '../restic/output.ts'
import type { Failed, Made, Order, PointOrder, Results } from '../worker/orders.ts'
import { BackupMachineChooser } from './chooser.ts'
import { contentsOf, sharedPaths } from './contents.ts'
import type { Context, Progress } from './context.ts'
import { saveImages } from './images.ts'
import type { Job, Jobs } from './jobs.ts'
import type { Opened } from './keeper.ts'
import type { Places } from './places.ts'
import { problemOf, reasonOf, runWorker } from './work.ts'

/** Backups that are due this soon share the snapshot of one that is due now. */
const EARLY_MINUTES = 3
/** Backups are made one at a time. The worker's unit knows this folder too. */
const STAGE_FOLDER = '/var/cache/backups-stage'
const FAILURES_BEFORE_CHECK = 3
const RETRIED: readonly (number | undefined)[] = [STATUS.unknownId, STATUS.absent, STATUS.full]

/** `Wish` has the options of one backup. */
export interface Wish {
  cause: Point['cause']
  /** No container runs, so neither snapshot nor pause is needed. */
  isAtRest?: boolean
  progress?: Progress
}

export interface Outcome {
  point: Point
  /** It has all data that exists on the home. */
  isComplete: boolean
}

interface Prepared extends Pick<Outcome, 'isComplete'> {
  order: PointOrder
  point: Omit<Point, 'at'>
  /** Those of its data. */
  keys: string[]
  /** It is not the first of its kind, which reads all files and says nothing about the next. */
  isRoutine: boolean
}

/** `Maker` is the backup scheduler of a home: it backs up the apps whose data is on this machine. */
export class Maker {
  readonly #context: Context
  readonly #places: Places
  readonly #jobs: Jobs
  readonly #chooser: BackupMachineChooser
  readonly #turns = new Turns()
  /** The apps whose last try has frozen them, and failed. */
  readonly #frozenInVain = new Set<string>()

  constructor(context: Context, places: Places, jobs: Jobs) {
    this.#context = context
    this.#places = places
    this.#jobs = jobs
    this.#chooser = new BackupMachineChooser(context, places)
  }

  /** Makes the timed backups that are due. */
  look(): Promise<void> {
    return this.#turns.take(async () => {
      const { records, minuteMs } = this.#context
      const waits = new Map<Job, number>()
      for (const job of await this.#jobs.list()) {
        const record = await this.#claim(job).catch(() => undefined)
        if (record === undefined) continue
        const policy = policyOf(records.get('settings'), job.name)
        const everyMs = everyOf(policy, record, minuteMs)
        if (everyMs === 0 || !['running', 'failed'].includes(job.head.phase)) continue
        // A failover waits for a backup of the revision that runs, since an older one would undo the deploy.
        const isAwaited = Boolean(policy.failoverMs) && !hasPointOf(record, job.revision)
        const isUrgent = (isAwaited || this.#isAfterDamage(job.name, record)) && record.failures === 0
        const wasFrozen = this.#frozenInVain.has(job.name)
        waits.set(job, isUrgent ? 0 : dueIn(record, everyMs, minuteMs, Date.now(), wasFrozen))
      }
      if (!waits.values().some(ms => ms <= 0)) return
      const joins = ([job, ms]: [Job, number]): boolean =>
        ms <= 0 || (ms <= EARLY_MINUTES * minuteMs && this.#recordOf(job.name)?.failures === 0)
      await this.#make(
        [...waits].filter(joins).map(([job]) => job),
        { cause: 'timer' },
      )
    })
  }

  /** Makes a backup now. @throws UserError */
  point(job: Job, options: Wish): Promise<Outcome> {
    return this.#turns.take(async () => {
      let [outcome] = await this.#make([job], options)
      // The parent may have been forgotten, or the repository lost. The second try asks.
      // A backup machine without room is replaced then.
      if ('error' in outcome! && RETRIED.includes(outcome.status))
        [outcome] = await this.#make([job], options)
      if ('error' in outcome!) throw new UserError(outcome.error)
      return outcome!
    })
  }

  async #make(jobs: readonly Job[], options: Wish): Promise<(Outcome | Failed)[]> {
    const { root } = this.#context
    const triedAt = Date.now()
    const fail = (error: unknown): Failed => ({ error: reasonOf(error, this.#context) })
    const preparations: (Prepared | Failed)[] = []
    for (const job of jobs) preparations.push(await this.#prepare(job, options).catch(fail))
    const points = preparations.flatMap(prepared => ('order' in prepared ? prepared.order : []))
    const order = { kind: 'points' as const, dockerSocket: `${root}/run/docker.sock`, points }
    const results = points.length === 0 ? [] : await this.#runWorker(order, options).catch(fail)
    const outcomes: (Outcome | Failed)[] = []
    for (const [at, prepared] of preparations.entries()) {
      const result =
        'error' in prepared
          ? prepared
          : 'error' in results
            ? results
            : results[points.indexOf(prepared.order)]!
      outcomes.push(
        await this.#record(jobs[at]!, prepared as Prepared, { tookMs: 0, ...result }, triedAt, options),
      )
    }
    return outcomes
  }

  /** `#runWorker` ends when the data of an app is about to be deleted: a backup of half of it would become the newest. */
  #runWorker(order: Order & { kind: 'points' }, { progress }: Wish): Promise<Results['points']> {
    const { store } = this.#context
    const deleted = new AbortController()
    const abortIfDeleted = (): void => {
      if (order.points.some(({ app }) => store.apps()?.get(app)?.head.deletesData))
        deleted.abort(new UserError('an app is being deleted'))
    }
    const unsubscribe = store.onChange(abortIfDeleted)
    abortIfDeleted()
    return runWorker(this.#context, 'points', order, { progress, signal: deleted.signal }).finally(
      unsubscribe,
    )
  }

  async #record(
    job: Job,
    prepared: Prepared,
    result: (Made | Failed) & { tookMs: number },
    triedAt: number,
    options: Wish,
  ): Promise<Outcome | Failed> {
    const { records, log, signal, minuteMs } = this.#context
    const record = this.#recordOf(job.name)
    if (record === undefined)
      return 'error' in result ? result : { error: `${job.name} has another home now` }
    const { parent: _, isRefused: _refused, begunAt: _begun, problem, ...old } = record
    if ('error' in result && result.wasFrozen) this.#frozenInVain.add(job.name)
    else this.#frozenInVain.delete(job.name)
    if ('error' in result) {
      if (signal.aborted) return result
      if (problem?.why !== result.error) log(`${job.name}: no backup was made: ${result.error}`)
      const failed = {
        failures: old.failures + 1,
        problem: problemOf(problem, result.error),
        tookMs: result.tookMs,
        ...(result.pauses !== undefined && { pauses: result.pauses }),
        ...(result.status === STATUS.full && !old.isDirect && { isRefused: true }),
      }
      await records.put(`home.${job.name}`, { ...old, ...failed, triedAt })
      // A damaged index fails each backup until a check rebuilds it. If the machine is away, the daily one remains.
      if (result.status === 1 && failed.failures === FAILURES_BEFORE_CHECK && old.on !== undefined)
        await this.#places.ask(old.on, job.name, 'suspect').catch(() => {})
      return result
    }
    const last = { ...prepared.point, at: result.at }
    const pauses = options.isAtRest ? old.pauses : result.pauses
    const tookMs = prepared.isRoutine ? result.tookMs : 0
    const made = { last, parent: result.id, bytes: result.bytes, failures: 0, pauses, tookMs, triedAt }
    const sizes =
      result.sizes &&
      Object.fromEntries(
        prepared.keys.flatMap(key =>
          placeOf(key) in result.sizes! ? [[key, result.sizes![placeOf(key)]!]] : [],
        ),
      )
    const shrunk = shrinkOf(old, sizes ?? {}, Date.now(), minuteMs)
    await records.put(
      `home.${job.name}`,
      defined<HomeRecord>({ ...old, ...made, sizes, shrunk, deployedAt: job.revision.deployed?.at }),
    )
    return { point: last, isComplete: prepared.isComplete }
  }

  /** Returns the app's record, if this machine has written it. A former home may still be at work. */
  #recordOf(app: string): HomeRecord | undefined {
    const record = this.#context.records.get(`home.${app}`)
    return record?.home.id === this.#context.machine.id ? record : undefined
  }

  /** `#claim` makes the app's record this machine's, and brings it up to date. */
  async #claim({ name, head }: Job): Promise<HomeRecord> {
    const { records, machine, minuteMs } = this.#context
    const [settings, old] = [await records.settings(), records.get(`home.${name}`)]
    let record = this.#recordOf(name)
    if (record === undefined) {
      await this.#requireHome(name)
      // A home that a deploy has chosen gets no new generation from the head.
      const generation = old === undefined ? 0 : old.generation + 1
      const fresh = { since: Date.now(), triedAt: 0, tookMs: 0, failures: 0, notes: [] }
      const { on, last, bytes, number } = old ?? {}
      record = defined<HomeRecord>({ ...fresh, home: machine, generation, on, last, bytes, number })
    }
    const isOff = everyOf(policyOf(settings, name), record, minuteMs) === 0
    // Backups that are turned on again are not overdue at once.
    const since = (record.isOff && !isOff) || isAhead(record.since, Date.now()) ? Date.now() : record.since
    const generation = Math.max(record.generation, head.generation ?? 0)
    record = defined<HomeRecord>({ ...record, generation, since, isOff: isOff || undefined })
    await records.put(`home.${name}`, record)
    return record
  }

  /** Only etcd's leader can tell that this machine's data is still the app's, and so may get the newest backups. */
  async #requireHome(app: string): Promise<void> {
    const { store, machine } = this.#context
    if ((await store.read(app))?.head.home?.id !== machine.id)
      throw new UserError(`${app} has another home now`)
  }

  #isAfterDamage(app: string, { last }: HomeRecord): boolean {
    return (last?.number ?? 0) <= (this.#context.records.get(`keeper.${app}`)?.damage?.after ?? -1)
  }

  async #prepare(job: Job, { cause, isAtRest }: Wish): Promise<Prepared> {
    const { records, data, root } = this.#context
    const { name: app, head, revision } = job
    const old = await this.#claim(job)
    const { skip, pauseMs } = policyOf(records.get('settings'), app)
    const { paths, disks, notes, isComplete } = await contentsOf(
      data,
      job,
      cause === 'move' ? undefined : skip,
    )
    const shared = await sharedPaths(data, app, [...paths.keys()])
    const references = sentImages(revision)
    const images = await saveImages(this.#context, app, references)
    const { record, repository } = await this.#chooseRepository(app, old, cause !== 'timer')
    const { on, isDirect, parent, generation, number = 0 } = record
    if (on?.id === record.home.id && !isDirect)
      notes.push('its backups are on its own disk, and would be lost with it')
    if (this.#recordOf(app) === undefined) throw new UserError(`${app} has another home now`)
    // The number is spent first: a backup may become whole although this daemon never hears of it.
    await records.put(`home.${app}`, { ...record, notes, begunAt: Date.now() })
    const point = { number, generation, revision: revision.number, cause }
    const order = {
      app,
      access: repository.access,
      tags: tagsOf(point),
      parent: this.#isAfterDamage(app, old) ? undefined : parent,
      manifest: encodeManifest({ app, head, revision, data: [...paths.keys()], disks, shared }),
      data: Object.fromEntries([...paths].map(([key, path]) => [placeOf(key), path])),
      images: references.length > 0 ? images : undefined,
      writers: isAtRest ? [] : revision.services.flatMap(({ name, data }) => (data.length > 0 ? name : [])),
      pauseMs,
      stage: root + STAGE_FOLDER,
    }
    const isRoutine =
      order.parent !== undefined && old.place === record.place && old.last?.generation === generation
    return { order, point, keys: [...paths.keys()], isComplete, isRoutine }
  }

  /** `#chooseRepository` returns the repository for the next backup, and the record with its parent and number. */
  async #chooseRepository(app: string, old: HomeRecord, isUrgent: boolean) {
    const { on, full } = await this.#chooser.choose(app, old, isUrgent)
    const offsite = on.id === old.home.id ? writableOffsite(this.#context.records) : undefined
    const [place, isDirect] = [offsite === undefined ? on.id : `offsite ${offsite.since}`, offsite && true]
    const crowded =
      isDirect && full ? { machine: full.name, since: old.crowded?.since ?? Date.now() } : undefined
    const isKnown = old.parent !== undefined && place === old.place
    const { parent, newest }: Opened = isKnown
      ? old
      : await this.#places.ask<Opened>(on, app, 'open', { isDirect })
    let { generation } = old
    // etcd has lost the record, and the backups of the present data must still come first.
    if (old.number === undefined && newest !== undefined && newest.generation >= generation) {
      await this.#requireHome(app)
      generation = newest.generation + 1
    }
    const number = Math.max(old.number ?? 0, newest?.number ?? 0) + 1
    return {
      record: defined<HomeRecord>({ ...old, on, place, isDirect, crowded, parent, generation, number }),
      repository: offsite ? await this.#places.offsite(offsite, app) : this.#places.on(on, app),
    }
  }
}
