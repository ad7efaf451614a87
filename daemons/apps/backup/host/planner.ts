import { outermost } from '#lib/apps/archive/manifest.ts'
import type { AppManifest } from '#lib/apps/backup/manifest.ts'
import { fitsHome, type Planned, planMove, planRestore, type Scene } from '#lib/apps/backup/plan.ts'
import { nameOf, roomFor, shortName } from '#lib/apps/backup/points.ts'
import { spareBytes } from '#lib/apps/backup/schedule.ts'
import type { Point, TransferBody, TransferPlan } from '#lib/apps/backup/shapes.ts'
import type { Head, Home } from '#lib/apps/head.ts'
import { neededPaths, withAppPaths } from '#lib/apps/mounted.ts'
import { machinesNamed } from '#lib/apps/plan/home.ts'
import { runningOf } from '#lib/apps/plan/plan.ts'
import type { Revision } from '#lib/apps/revision.ts'
import type { AppState, FleetView } from '#lib/apps/rollout/view.ts'
import { statusOf } from '#lib/apps/status/status.ts'
import { UserError } from '#lib/errors.ts'
import { allApps } from '../../api/host/apps.ts'
import { Refusal } from '../../api/refusal.ts'
import { dataOf, type Incoming } from '../../data/host/replace.ts'
import { type Catalogue, catalogueOf, type Found, olderThan, pointIn } from './catalogue.ts'
import type { Context } from './context.ts'
import type { Places, Site } from './places.ts'
import { PointReader } from './reader.ts'
import { planReplay, type Replay } from './replay.ts'

/** `logAt` is the time up to which the log of PostgreSQL is laid over the backup. */
type ChangeHead = (head: Head, times: { pointAt: number; logAt?: number | undefined }) => Promise<Head>

/** `machineNamed` returns a machine that is up. @throws UserError */
export function machineNamed(view: FleetView, word: string): Home {
  const found = machinesNamed(view, word)
  if (found.length === 1) return found[0]!
  const up = [...view.machines.values()].map(({ name }) => name).sort()
  throw new UserError(
    `${JSON.stringify(word)} ${found.length > 1 ? 'fits several machines' : 'is not a machine that is up'}`,
    `name one of ${up.join(', ')}`,
  )
}

/** `olderMachines` refuses a transfer while a machine could lead it that does not know how. */
export function olderMachines(sites: readonly Site[]): string[] {
  return sites.flatMap(({ name, state }) =>
    state === 'older' ? `${name} has a release without backups. Update it first` : [],
  )
}

/** `roomiest` returns the machine with the most room that can be the home of a revision. */
export function roomiest(sites: readonly Site[], view: FleetView, revision: Revision): Site | undefined {
  return sites
    .filter(({ id, state }) => state === 'ready' && fitsHome(revision, view.machines.get(id)?.metadata ?? {}))
    .sort((a, b) => spareBytes(b.usage) - spareBytes(a.usage))[0]
}

/** `targetRefusals` asks a machine whether it can take some data. */
export async function targetRefusals(
  places: Places,
  sites: readonly Site[],
  home: Home,
  incoming: Incoming,
): Promise<string[]> {
  const site = sites.find(({ id }) => id === home.id)
  if (site?.state === 'ready') return await places.ask(site, incoming.app, 'refusals', incoming)
  if (site?.state === 'older') return []
  return [
    site?.state === 'lacking'
      ? `${home.name} lacks the extension backup`
      : `appd on ${home.name} does not answer`,
  ]
}

/** A backup that is listed as damaged is tried all the same: it may need none of the damaged part of a pack. */
function damageNotes(catalogue: Catalogue, app: string, point: Found, allowsDamage: boolean): string[] {
  const [{ damaged = [], number }, older] = [point, olderThan(catalogue, app, point)]
  if (allowsDamage) return ['files that are damaged in every place are left out, and named at the end']
  if (damaged.length === 0) return []
  const fate = point.isDamaged
    ? [
        ', so the restore may fail, and then changes nothing. --allow-damaged leaves damaged files out',
        ...older,
      ].join(', and ')
    : ', and comes from another place'
  return [`backup ${number} is damaged at ${damaged.join(' and ')}${fate}`]
}

function behindNotes(point: Found, newest: Point | undefined): string[] {
  const isBehind = newest !== undefined && nameOf(newest) !== nameOf(point) && newest.number > point.number
  return isBehind ? [`the newer backup ${newest.number} is not within reach`] : []
}

/** `Planner` plans restores and moves, and begins them by writing the head. */
export class Planner {
  readonly #context: Context
  readonly #places: Places

  constructor(context: Context, places: Places) {
    this.#context = context
    this.#places = places
  }

  /** @param amend has the last word on the head, just before it is written. It throws to write none */
  async restore(name: string, request: TransferBody, amend?: ChangeHead): Promise<TransferPlan> {
    const { records, fleet, store } = this.#context
    await this.#places.requireExtension()
    const [view, sites] = [await fleet.look(), await this.#places.sites()]
    const asked = request.home === undefined ? undefined : machineNamed(view, request.home)
    const wanted = request.index === undefined ? undefined : request.point
    const catalogue = await catalogueOf(this.#context, this.#places, name, sites, wanted)
    const point = pointIn(catalogue, name, request.point ?? '')
    const manifest = await point.repository.manifest<AppManifest>(point.id).catch(async () => {
      await using reader = await PointReader.open(this.#context, this.#places, name, nameOf(point))
      return await reader.read(({ repository, id }) => repository.manifest<AppManifest>(id))
    })
    const [app, record] = [await store.read(name), records.get(`home.${name}`)]
    const revision = (request.isDataOnly && runningOf(app)) || manifest.revision
    const fitting = (id: string | undefined) =>
      roomiest(
        sites.filter(site => site.id === id),
        view,
        revision,
      )
    const present = sites.find(({ id, state }) => id === app?.head.home?.id && state !== 'away')
    const site =
      asked ?? present ?? fitting(record?.on?.id) ?? roomiest(sites, view, revision) ?? this.#places.self()
    const home = { id: site.id, name: site.name }
    const generation = Math.max(catalogue.points[0]!.generation, record?.generation ?? 0)
    const planned = planRestore(
      await this.#scene(app, home, generation),
      point,
      manifest,
      request.isDataOnly === true,
    )
    if (request.allowsDamage === true && planned.head) planned.head.transfer!.allowsDamage = true
    const word = shortName(point, catalogue.points)
    const replay = await this.#replay(request, planned, { point, word, manifest, sites, homeId: home.id })
    const incoming = {
      app: name,
      data: dataOf(manifest.data, revision, manifest.revision),
      disks: manifest.disks,
      bytes: roomFor(point) + replay.bytes,
      needs: neededPaths(revision, manifest.data),
      shared: manifest.shared,
      isAtHome: app?.head.home?.id === home.id,
    }
    const notes = [
      ...catalogue.notes,
      ...damageNotes(catalogue, name, point, request.allowsDamage === true),
      ...(request.point === undefined ? behindNotes(point, record?.last) : []),
      ...replay.notes,
    ]
    const refusals = [...olderMachines(sites), ...(await targetRefusals(this.#places, sites, home, incoming))]
    if (amend && planned.head && request.index !== undefined)
      planned.head = await amend(planned.head, { pointAt: point.at, logAt: replay.log?.at })
    const order = {
      ...request,
      home: home.id,
      point: nameOf(point),
      ...(replay.log && { logAt: replay.log.at }),
    }
    return await this.#finish(name, app, planned, { notes, refusals }, order)
  }

  /** `#replay` adds PostgreSQL's log to a plan, unless the user has named the backup. An order names it in any case. */
  async #replay(
    request: TransferBody,
    planned: Planned,
    wanted: Parameters<typeof planReplay>[2],
  ): Promise<Replay> {
    if (request.point && request.logAt === undefined) return { bytes: 0, lines: [], notes: [] }
    const [replay, { app, revision }] = [
      await planReplay(this.#context, this.#places, wanted),
      wanted.manifest,
    ]
    if (replay.log === undefined && request.logAt !== undefined)
      throw new Refusal(409, `the log of ${app} has changed since the plan`, 'run the command again')
    if (replay.log === undefined) return replay
    planned.lines.splice(1, 0, ...replay.lines)
    // If the database does not start, the failure names the command that restores `point` alone.
    if (planned.head)
      planned.head = {
        ...planned.head,
        point: wanted.word,
        transfer: { ...planned.head.transfer!, log: replay.log },
      }
    const running = runningOf(this.#context.store.apps()?.get(app))?.number ?? revision.number
    if (running !== revision.number && !request.isDataOnly)
      replay.notes.push(
        `the log may have changes that revision ${running} has made to the tables. --data-only keeps that revision`,
      )
    return replay
  }

  async move(name: string, request: TransferBody): Promise<TransferPlan> {
    const { records, fleet, store } = this.#context
    const [home, sites] = [machineNamed(await fleet.look(), request.home ?? ''), await this.#places.sites()]
    const [app, record] = [await store.read(name), records.get(`home.${name}`)]
    if (app === undefined) throw new Refusal(404, 'there is no such app', 'fleetctl apps lists them')
    const planned = planMove({ ...(await this.#scene(app, home, record?.generation ?? 0)), app })
    const refusals = olderMachines(sites)
    const old = sites.find(({ id }) => id === app.head.home?.id)
    if (planned.lines.length > 0) {
      if (old?.state === 'lacking') refusals.push(`${old.name} lacks the extension backup`)
      const disks =
        old?.state === 'ready' ? await this.#places.ask<Incoming['disks']>(old, name, 'disks') : {}
      const revision = runningOf(app)!
      const keys = outermost(withAppPaths(app.head, revision).made)
      // An earlier release lacks the route. Then nothing counts as shared, which refuses more.
      const shared = old && (await this.#places.ask<string[]>(old, name, 'shared', { keys }).catch(() => []))
      const incoming = {
        app: name,
        data: dataOf(keys, revision),
        needs: neededPaths(revision, keys),
        shared,
        disks,
        bytes: Math.min(
          record?.bytes ?? 0,
          record?.sizes ? Object.values(record.sizes).reduce((a, b) => a + b, 0) : Number.POSITIVE_INFINITY,
        ),
      }
      refusals.push(...(await targetRefusals(this.#places, sites, home, incoming)))
    }
    return await this.#finish(name, app, planned, { notes: [], refusals }, { ...request, home: home.id })
  }

  async #scene(app: AppState | undefined, home: Home, generation: number): Promise<Scene> {
    const { store, fleet, records } = this.#context
    const [record, now] = [app && records.get(`home.${app.name}`), Date.now()]
    return { app, apps: await allApps(store), view: await fleet.look(), home, generation, now, record }
  }

  async #finish(
    name: string,
    app: AppState | undefined,
    planned: Planned,
    more: Pick<TransferPlan, 'notes' | 'refusals'>,
    order: TransferBody,
  ): Promise<TransferPlan> {
    const [index, refusals] = [app?.index ?? 0, [...planned.refusals, ...more.refusals]]
    const plan = {
      lines: planned.lines,
      notes: [...planned.notes, ...more.notes],
      refusals,
      order: { ...order, index },
    }
    if (order.index === undefined) return plan
    if (order.index !== index)
      throw new Refusal(409, `${name} has changed since the plan`, 'run the command again')
    if (refusals.length > 0) throw new Refusal(422, refusals.join('; '))
    const { store, fleet } = this.#context
    const view = await fleet.look()
    return { ...plan, app: statusOf(await store.write(name, app, planned.head!, planned.revision), view) }
  }
}
