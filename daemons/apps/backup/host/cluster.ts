// The backups of the cluster's keys: docs/protocols/apps-backup.md, "The cluster's keys".

import { hash } from 'node:crypto'
import { mkdir, rm, writeFile } from 'node:fs/promises'
import {
  type ClusterManifest,
  encodeManifest,
  IMAGES_FOLDER,
  POINT_FILE,
  sentImages,
} from '#lib/apps/backup/manifest.ts'
import { bare, type Stored, tagsOf } from '#lib/apps/backup/points.ts'
import { type ClusterRecord, NO_CLUSTER, writableOffsite } from '#lib/apps/backup/records.ts'
import { spareBytes } from '#lib/apps/backup/schedule.ts'
import type { Settings } from '#lib/apps/backup/settings.ts'
import { CLUSTER_MINUTES, defined } from '#lib/apps/backup/status.ts'
import { appPathsOf } from '#lib/apps/mounted.ts'
import { APPS_UNIT, homeUnit, instanceOf } from '#lib/apps/names.ts'
import { runningOf } from '#lib/apps/plan/plan.ts'
import type { AppState } from '#lib/apps/rollout/view.ts'
import { UserError } from '#lib/errors.ts'
import { ErrorCode, hasCode } from '#lib/etcd/errors.ts'
import { namesIn } from '#lib/host/files.ts'
import { runTool } from '#lib/host/run.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { allApps } from '../../api/host/apps.ts'
import { FleetApi } from '../../fleet/host/api.ts'
import { Lease } from '../../leader/lease.ts'
import { TRAVELLING } from '../keys.ts'
import type { Repository } from '../restic/host/repository.ts'
import { checkAll } from './checks.ts'
import type { Context } from './context.ts'
import { saveImages } from './images.ts'
import { DAY_MINUTES } from './keeper.ts'
import { BACKUPS_FOLDER, CLUSTER, type Places } from './places.ts'
import { Remover } from './remover.ts'
import type { Shelf } from './shelf.ts'
import { problemOf, reasonOf, runWorker } from './work.ts'

const RETRY_MINUTES = 5
const REQUEST_MS_MAX = 30_000

type Changes = { [Key in keyof ClusterRecord]?: ClusterRecord[Key] | undefined }

/** `ClusterPoints` backs up the cluster's keys hourly and after each change of its apps, while it holds the lease. */
export class ClusterPoints {
  readonly lease: Lease
  readonly #context: Context
  readonly #places: Places
  readonly #shelf: Shelf
  readonly #remover: Remover
  #failed = { at: Number.NEGATIVE_INFINITY, content: '' }

  constructor(context: Context, places: Places, shelf: Shelf, remover = new Remover(context, shelf)) {
    this.#context = context
    this.#places = places
    this.#shelf = shelf
    this.#remover = remover
    this.lease = new Lease('backup', { ...context, clock, machineId: context.machine.id })
  }

  /** It is false in a cluster that has nothing to save, and while `recover` still needs the last backup. */
  get isWanted(): boolean {
    const { store, records } = this.#context
    const { all, offsite, recovery } = records.get('settings') ?? {}
    const hasWork = (store.apps()?.size ?? 0) > 0 || offsite !== undefined
    return (
      store.apps() !== undefined &&
      records.isFresh &&
      hasWork &&
      // `recover` needs these backups, also if those of the apps are made by hand.
      (all?.everyMs !== 0 || offsite !== undefined) &&
      recovery?.hasKeys !== false
    )
  }

  /** Backs up the cluster's keys if that is due, and maintains their repositories. */
  async look(): Promise<void> {
    const { store, records, minuteMs } = this.#context
    if (!this.lease.isHeld || !this.isWanted) return
    const [settings, apps] = [await records.settings(), await allApps(store)]
    const { last, content: saved, problem, offsiteProblem } = this.#record()
    const revisions = apps.map(({ name, head }) => [name, head.good, head.home?.id])
    const content = hash('sha256', JSON.stringify([revisions, settings])).slice(0, 16)
    const isOld = Math.abs(Date.now() - (last?.at ?? 0)) >= CLUSTER_MINUTES * minuteMs
    const isResting =
      content === this.#failed.content && performance.now() - this.#failed.at < RETRY_MINUTES * minuteMs
    // A roll-out that is stuck must not hold up the hourly backup.
    const isSettled = apps.every(({ head }) => ['running', 'failed', 'removed'].includes(head.phase))
    if (isResting || !(isOld || (isSettled && content !== saved) || problem || offsiteProblem)) return
    try {
      if (isOld || content !== saved || problem) await this.#make(settings, apps, content)
      await this.#replicate()
    } catch (error) {
      await this.#note({ problem: problemOf(problem, reasonOf(error, this.#context)) })
    }
    if (this.#record().problem || this.#record().offsiteProblem)
      this.#failed = { at: performance.now(), content }
  }

  #record(): ClusterRecord {
    return this.#context.records.get('cluster') ?? { ...NO_CLUSTER, tidiedAt: Date.now() }
  }

  #note(changes: Changes): Promise<void> {
    return this.#context.records.put('cluster', defined<ClusterRecord>({ ...this.#record(), ...changes }))
  }

  async #make(settings: Settings, apps: readonly AppState[], content: string): Promise<void> {
    const { root, etcd, machine } = this.#context
    if (spareBytes(await this.#shelf.usage(), 0.02) <= 0) throw new UserError(`${machine.name} has no room`)
    const like = async () => {
      const offsite = settings.offsite && (await this.#places.offsite(settings.offsite, CLUSTER))
      return (await offsite?.wholePoints().catch(() => undefined)) && offsite
    }
    const own = await this.#shelf.ensure(CLUSTER, like)
    const folder = `${root}${BACKUPS_FOLDER}/.cluster`
    await rm(folder, { recursive: true, force: true })
    await mkdir(folder, { mode: 0o700 })
    try {
      const at = Date.now()
      const manifest = await this.#manifest(settings, apps)
      await writeFile(`${folder}/${POINT_FILE}`, encodeManifest(manifest), { mode: 0o600 })
      const notes = await runWorker(this.#context, 'keys', { kind: 'keys', etcd, folder })
      const images = await saveImages(
        this.#context,
        CLUSTER,
        manifest.apps.flatMap(app => (app.revision ? sentImages(app.revision) : [])),
      )
      // Hard links give restic the files at their place in the backup, without a copy.
      await runTool('cp', ['--archive', '--link', images, `${folder}/${IMAGES_FOLDER}`])
      const newest = Math.max(
        (await own.wholePoints())?.[0]?.number ?? 0,
        this.#record().last?.number ?? 0,
        settings.recovery?.point ?? 0,
      )
      const point = {
        number: newest + 1,
        generation: settings.generation,
        revision: 0,
        cause: 'timer' as const,
      }
      const args = [
        'backup',
        '--host',
        'cluster',
        '--tag',
        tagsOf(point),
        '--ignore-ctime',
        ...(await namesIn(folder)),
      ]
      await own.tag(String((await own.locking(args, { cwd: folder })).at(-1)?.snapshot_id))
      await this.#note({ last: { ...point, at }, content, notes })
    } finally {
      await rm(folder, { recursive: true, force: true })
    }
  }

  async #manifest(
    { all, apps: policies, recovery }: Settings,
    apps: readonly AppState[],
  ): Promise<ClusterManifest> {
    const { root, keys, store } = this.#context
    const fleet = new FleetApi(`${root}/run/fleet.sock`)
    const names = [...apps.map(({ name }) => name), ...store.unreadable().keys()]
    const isApps = (unit: string): boolean =>
      unit === APPS_UNIT || names.some(app => unit === homeUnit(app) || instanceOf(unit)?.app === app)
    const units = (await fleet.pages('/units').finally(() => fleet.close())).flatMap(page => page.units ?? [])
    const values: Record<string, string> = {}
    for (const key of TRAVELLING) {
      const { node } = await keys
        .get(key, { quorum: true }, AbortSignal.timeout(REQUEST_MS_MAX))
        .catch(error => (hasCode(error, ErrorCode.keyNotFound) ? { node: undefined } : Promise.reject(error)))
      for (const one of node?.dir ? (node.nodes ?? []) : node ? [node] : []) values[one.key] = one.value
    }
    const entries = apps.map(app => {
      const revision = runningOf(app)
      const hasData = revision === undefined || revision.data.length + appPathsOf(revision).length > 0
      const where = { name: app.name, hasData, ...(app.head.home && { home: app.head.home.name }) }
      return app.head.phase.startsWith('remov')
        ? { ...where, isUndeployed: true }
        : hasData
          ? where
          : { ...where, revision: revision!, ...(app.head.tried && { tried: app.head.tried }) }
    })
    const left = [...(recovery?.left ?? []), ...store.unreadable().keys()].filter(
      name => !apps.some(app => app.name === name),
    )
    return {
      apps: [...entries, ...left.map(name => ({ name, hasData: true }))],
      units: units.filter(({ name }) => !isApps(name)),
      keys: values,
      policies: { all, apps: policies },
    }
  }

  /** `#replicate` copies the newest backup off-site and to a second machine, and prunes and checks all three once a day. */
  async #replicate(): Promise<void> {
    const { machine, minuteMs } = this.#context
    const own = this.#places.own(CLUSTER)
    const newest = ((await own.wholePoints()) ?? []).slice(0, 1)
    const repositories = [own, ...(await this.#sendOffsite(own, newest))]
    const others = (await this.#places.sites()).filter(
      ({ id, state }) => id !== machine.id && state === 'ready',
    )
    const roomy = others
      .filter(({ usage }) => spareBytes(usage) > 0)
      .sort((a, b) => spareBytes(b.usage) - spareBytes(a.usage))
    const second = roomy.find(({ id }) => id === this.#record().on?.id) ?? roomy[0]
    if (second !== undefined) {
      await this.#places.ask(second, CLUSTER, 'open')
      repositories.push(this.#places.on(second, CLUSTER))
      await repositories.at(-1)!.copyFrom(own, newest)
    }
    await this.#note({ on: second ? { id: second.id, name: second.name } : machine, problem: undefined })
    const dayMs = DAY_MINUTES * minuteMs
    if (Math.abs(Date.now() - this.#record().tidiedAt) < dayMs) return
    await this.#note({ tidiedAt: Date.now() })
    const order = {
      name: CLUSTER,
      repositories,
      others: async () => [],
      scope: Math.floor(Date.now() / dayMs),
    }
    const { damage: old, pruneProblem } = this.#record()
    const damage = await checkAll(this.#context, this.#remover, { ...order, old, newest: () => 0 })
    const reasons = await this.#remover.expire(CLUSTER, repositories)
    await this.#note({
      damage,
      pruneProblem: reasons.length === 0 ? undefined : problemOf(pruneProblem, reasons.join('; ')),
      // A new backup stores again what a repair has taken out.
      ...(damage?.after === 0 && { content: '' }),
    })
  }

  /** `#sendOffsite` returns the repository if it has got the backup. */
  async #sendOffsite(own: Repository, newest: readonly Stored[]): Promise<Repository[]> {
    const { records } = this.#context
    const offsite = writableOffsite(records)
    try {
      const repository = offsite && (await this.#places.offsite(offsite, CLUSTER))
      const [top] = (await repository?.points()) ?? []
      const isTaken = top !== undefined && top.generation > records.get('settings')!.generation
      if (repository === undefined || isTaken || newest.length === 0) {
        await this.#note({ offsiteProblem: undefined, ...(isTaken && { takenPlace: offsite!.since }) })
        return []
      }
      await repository.copyFrom(own, newest)
      await this.#note({
        offsite: { point: bare(newest[0]!), place: offsite!.since },
        offsiteProblem: undefined,
      })
      return [repository]
    } catch (error) {
      await this.#note({
        offsiteProblem: problemOf(this.#record().offsiteProblem, reasonOf(error, this.#context)),
      })
      return []
    }
  }
}
