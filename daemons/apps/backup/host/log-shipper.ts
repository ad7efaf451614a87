// The home's part in following PostgreSQL's log: docs/protocols/apps-follow.md.

import {
  type Backoff,
  backoffAfter,
  CURRENT_MS_MAX,
  type FollowedDatabase,
  isServed,
  needsPoint,
  placeText,
} from '#lib/apps/backup/follow.ts'
import type { HomeRecord } from '#lib/apps/backup/records.ts'
import { isFollowed, policyOf } from '#lib/apps/backup/settings.ts'
import { defined } from '#lib/apps/backup/status.ts'
import { mountsOf } from '#lib/apps/mounted.ts'
import { printable } from '#lib/printable.ts'
import { Turns } from '#lib/turns.ts'
import { type AppFiles, findDatabases } from '../follow/host/database.ts'
import { Follower } from '../follow/host/follower.ts'
import { contentsOf } from './contents.ts'
import type { Context } from './context.ts'
import { type Job, type Jobs, jobOf } from './jobs.ts'
import type { Maker } from './maker.ts'
import { reasonOf } from './work.ts'

/** Each costs a connection, and five reads a second. */
const DATABASES_MAX = 16
const SEARCH_MINUTES = 1

interface Followed {
  /** The followers end when this changes. */
  aim: string
  files: AppFiles
  places: string[]
  /** The subject and the time of the last search for databases. */
  search?: { of: string; at: number }
  followers: Map<string, Follower>
  /** By place, since when and why a database has no stream that serves a backup. */
  waits: Map<string, { since: number; why?: string }>
}

/** `LogShipper` runs a follower for each database of the apps whose home this is, and asks for the backups that they need. */
export class LogShipper {
  readonly #context: Context
  readonly #maker: Maker
  readonly #jobs: Jobs
  readonly #turns = new Turns()
  readonly #apps = new Map<string, Followed>()
  /** By app. It never ends while the backup is being made. */
  readonly #backoffs = new Map<string, Backoff>()

  constructor(context: Context, maker: Maker, jobs: Jobs) {
    this.#context = context
    this.#maker = maker
    this.#jobs = jobs
  }

  reconcile(): Promise<void> {
    return this.#turns.take(async () => {
      const { store, records, machine, signal } = this.#context
      const apps = store.apps()
      const jobs = apps
        ? [...apps.values()].flatMap(app => jobOf(app, machine.id) ?? [])
        : await this.#jobs.list()
      const isWanted = (name: string): boolean =>
        !signal.aborted &&
        isFollowed(policyOf(records.get('settings'), name)) &&
        this.#recordOf(name) !== undefined &&
        // Without a quorum the log goes on, as backups do.
        (apps === undefined || jobs.some(job => job.name === name))
      for (const name of new Set([...this.#apps.keys(), ...records.apps()]))
        if (!isWanted(name)) await this.#end(name).then(() => this.#note(name, undefined))
      const failures: unknown[] = []
      for (const job of jobs)
        if (isWanted(job.name)) await this.#reconcileApp(job).catch(error => failures.push(error))
      if (failures.length > 0) throw failures[0]
    })
  }

  /** Ends all followers. */
  close(): Promise<void> {
    return this.#turns.take(async () => {
      for (const name of this.#apps.keys()) await this.#end(name)
    })
  }

  async #reconcileApp(job: Job): Promise<void> {
    const { name, head } = job
    const { on, generation, isDirect, home } = this.#recordOf(name)!
    const lack =
      on === undefined
        ? `it has no backup yet. fleetctl backup ${name} makes one`
        : isDirect || on.id === home.id
          ? 'no other machine takes its backups'
          : undefined
    try {
      // A transfer raises the generation, and the streams of the backup that it restores must go on until the services stop.
      if (head.transfer === undefined && generation >= (head.generation ?? 0))
        await this.#syncFollowers(job, lack === undefined)
    } finally {
      const app = this.#apps.get(name)
      const why = lack ?? `the app has more than ${DATABASES_MAX} databases`
      const describe = (place: string): FollowedDatabase =>
        app!.followers.has(place) ? this.#describe(name, app!, place) : { place, state: 'refused', why }
      await this.#note(name, app?.search && app.places.slice(0, DATABASES_MAX + 1).map(describe))
    }
  }

  /** `#syncFollowers` gives each database a follower that sends to the present backup machine. */
  async #syncFollowers(job: Job, hasTarget: boolean): Promise<void> {
    const { name } = job
    const { on, generation } = this.#recordOf(name)!
    const aim = JSON.stringify([on, hasTarget, generation, this.#context.records.get('settings')?.password])
    if (this.#apps.get(name)?.aim !== aim) await this.#end(name)
    const files = { paths: new Map(), mounts: [] }
    const app = this.#apps.getOrInsert(name, {
      aim,
      files,
      places: [],
      followers: new Map(),
      waits: new Map(),
    })
    await this.#search(job, app)
    const wanted = hasTarget ? app.places.slice(0, DATABASES_MAX) : []
    for (const [place, follower] of app.followers)
      if (!wanted.includes(place) && app.followers.delete(place)) await follower.stop()
    for (const place of wanted) app.followers.getOrInsertComputed(place, () => this.#start(name, app, place))
    this.#askForPoint(job, app)
  }

  async #search(job: Job, app: Followed): Promise<void> {
    const { records, data, minuteMs } = this.#context
    const { skip } = policyOf(records.get('settings'), job.name)
    const search = { of: [job.head.phase, job.revision.number, ...skip].join(), at: performance.now() }
    if (app.search?.of === search.of && search.at - app.search.at < SEARCH_MINUTES * minuteMs) return
    app.files = { paths: (await contentsOf(data, job, skip)).paths, mounts: mountsOf(job.revision) }
    app.places = await findDatabases(app.files)
    app.search = search
  }

  #start(name: string, app: Followed, place: string): Follower {
    const { records, machine, addressOf, log } = this.#context
    const { on, generation } = this.#recordOf(name)!
    const peer = { name: on!.name, ...addressOf(on!.ip) }
    return new Follower({
      app: name,
      place,
      generation,
      target: { peer, homeId: machine.id, password: records.get('settings')!.password },
      files: () => app.files,
      begun: () => this.#recordOf(name)?.number ?? 0,
      reasonOf: error => reasonOf(error, this.#context),
      onChange: why => {
        if (why !== undefined) {
          log(`${name}: PostgreSQL in ${printable(placeText(place))} needs a new backup, because ${why}`)
          app.waits.set(place, { since: app.waits.get(place)?.since ?? Date.now(), why })
        }
        // The next timed run reports a failure.
        void this.reconcile().catch(() => {})
      },
    })
  }

  #describe(name: string, { followers, waits }: Followed, place: string): FollowedDatabase {
    const [{ state }, record] = [followers.get(place)!, this.#recordOf(name)]
    if (state.kind === 'refused') return { place, state: 'refused', why: state.why }
    if (state.kind === 'stopped') {
      // A database whose stream has broken off has lost something until a backup has it as it stays.
      if ((waits.get(place)?.since ?? 0) <= (record?.last?.at ?? 0)) waits.delete(place)
      return waits.has(place) ? { place, state: 'waiting', ...waits.get(place) } : { place, state: 'stopped' }
    }
    if (!state.isReceived || !isServed(state.stream, record ?? {})) {
      const wait = waits.getOrInsert(place, { since: Date.now() })
      if (state.problem === undefined) return { place, state: 'waiting', ...wait }
      return {
        place,
        state: 'behind',
        since: Math.min(wait.since, record?.last?.at ?? wait.since),
        why: state.problem,
      }
    }
    waits.delete(place)
    if (Date.now() - state.time <= CURRENT_MS_MAX) return { place, state: 'following' }
    return {
      place,
      state: 'behind',
      since: state.time,
      why: state.problem ?? 'it is not sent as fast as it is written',
    }
  }

  #askForPoint(job: Job, { followers }: Followed): void {
    const { minuteMs } = this.#context
    const [record, backoff] = [this.#recordOf(job.name), this.#backoffs.get(job.name)]
    const isNeeded = followers
      .values()
      .some(
        ({ state }) =>
          state.kind === 'following' &&
          state.isReceived &&
          state.problem === undefined &&
          needsPoint({ ...state.stream, bytes: state.bytes }, record ?? {}, job.revision.number),
      )
    if (
      !isNeeded ||
      performance.now() < (backoff?.until ?? 0) ||
      !['running', 'failed'].includes(job.head.phase)
    )
      return
    this.#backoffs.set(job.name, { count: 0, until: Number.POSITIVE_INFINITY })
    const end = (): void => {
      // The wait for the backups of other apps does not count.
      const [now, { tookMs = 0 } = {}] = [performance.now(), this.#recordOf(job.name)]
      this.#backoffs.set(job.name, backoffAfter(backoff, now - tookMs, now, minuteMs))
    }
    // The maker records and logs a failure.
    void this.#maker.point(job, { cause: 'timer' }).then(end, end)
  }

  async #end(name: string): Promise<void> {
    const followers = this.#apps.get(name)?.followers.values() ?? []
    this.#apps.delete(name)
    await Promise.all([...followers].map(follower => follower.stop()))
  }

  async #note(name: string, log: FollowedDatabase[] | undefined): Promise<void> {
    const record = this.#recordOf(name)
    if (record !== undefined && JSON.stringify(record.log) !== JSON.stringify(log))
      await this.#context.records.put(`home.${name}`, defined<HomeRecord>({ ...record, log }))
  }

  #recordOf(app: string): HomeRecord | undefined {
    const record = this.#context.records.get(`home.${app}`)
    return record?.home.id === this.#context.machine.id ? record : undefined
  }
}
