// The work that one appd asks of another: both ends of it.

import { BACKUPS_PATH } from '#lib/apps/backup/shapes.ts'
import type { Head, Home, Seed } from '#lib/apps/head.ts'
import { instanceOf, isAppName } from '#lib/apps/names.ts'
import type { Contents } from '#lib/apps/plan/home.ts'
import type { Revision } from '#lib/apps/revision.ts'
import { type AppState, versionOf } from '#lib/apps/rollout/view.ts'
import { shownLines } from '#lib/apps/status/lines.ts'
import type { AppData } from '../../data/host/data.ts'
import type { AppStore } from '../../store/store.ts'
import type { Units } from '../../units/host/units.ts'
import { type Fleet, type Site, SiteAway } from '../../world.ts'
import { Refusal } from '../refusal.ts'
import { away, call, open, type Peer } from './call.ts'
import type { Route } from './server.ts'

const LINES_MS_MAX = 20_000
const PULLS_MS_MAX = 5_000
/** Some of a unit's lines are left out, so more are read than are wanted. */
const LINES_READ = 60

export interface Local {
  store: AppStore
  units: Units
  data: AppData
  /** Returns the last lines that a unit on this machine has printed. */
  journal(unit: string, lines: number): Promise<string[]>
}

/** `AddressOf` says where the appd of the machine with this IP address listens. */
export type AddressOf = (ip: string) => { host: string; port: number }

interface PrepareRequest {
  number: number
  services: string[]
  made: string[]
  seed?: Seed
}

/** `Sites` reaches the appd of any machine that is up, this one's too, by its port. */
export class Sites {
  readonly #fleet: () => Pick<Fleet, 'view'>
  readonly #addressOf: AddressOf

  constructor(fleet: () => Pick<Fleet, 'view'>, addressOf: AddressOf) {
    this.#addressOf = addressOf
    this.#fleet = fleet
  }

  /** @throws SiteAway */
  peer(machineId: string): Peer {
    const machine = this.#fleet().view()?.machines.get(machineId)
    if (machine === undefined) throw new SiteAway(`the machine ${machineId} is unreachable`)
    return { name: machine.name, ...this.#addressOf(machine.ip) }
  }

  /** A revision travels by its number: the other machine reads it from etcd. */
  of(machineId: string): Site {
    const ask = async <T>(app: string, work: string, order: Partial<PrepareRequest>): Promise<T> =>
      await call<T>(this.peer(machineId), `/v1/site/${app}/${work}`, order)
    return {
      fetchImages: ({ app, number }, services) => ask(app, 'images', { number, services: [...services] }),
      makeData: ({ app, number }, made, seed) =>
        ask(app, 'make', { number, made: [...made], ...(seed && { seed }) }),
      deleteData: async (app, made) => {
        // The home comes last, so that a failure leaves an app that still has its data.
        const others = [...(this.#fleet().view()?.machines.keys() ?? [])].filter(id => id !== machineId)
        await Promise.all(others.map(id => this.#deleteLeftovers(app, id)))
        await ask(app, 'delete', { made: [...made] })
      },
      makePoint: async (app, revision) =>
        (
          await call<{ point?: string }>(this.peer(machineId), `${BACKUPS_PATH}/site/${app}/guard`, {
            revision,
          }).catch(
            // An older release lacks the route.
            error => (error instanceof Refusal && error.status === 404 ? undefined : Promise.reject(error)),
          )
        )?.point,
      transfer: async (app, generation, step) =>
        await call(this.peer(machineId), `${BACKUPS_PATH}/site/${app}/transfer`, { generation, step }),
    }
  }

  /** Asks all machines which of an app's paths have content. One of an older release cannot tell. */
  async contents(app: string, paths: string[]): Promise<Contents> {
    const ask = async ({ id, name }: Home) =>
      [
        name,
        await call<string[]>(this.peer(id), `/v1/site/${app}/contents`, { made: paths }).catch(
          () => undefined,
        ),
      ] as const
    return new Map(await Promise.all([...(this.#fleet().view()?.machines.values() ?? [])].map(ask)))
  }

  /** A machine that is away, or whose release lacks the route, keeps its copy. `fleetctl backups` lists that. */
  async #deleteLeftovers(app: string, machineId: string): Promise<void> {
    try {
      await call(this.peer(machineId), `/v1/site/${app}/leftovers`, {})
    } catch (error) {
      if (!(error instanceof SiteAway || (error instanceof Refusal && error.status === 404))) throw error
    }
  }

  /** Says how far a machine's pulls for an app have come. One that is older or away tells nothing, and the app is still shown. */
  async pulls(app: string, machineId: string): Promise<string[]> {
    try {
      const peer = { ...this.peer(machineId), signal: AbortSignal.timeout(PULLS_MS_MAX) }
      return await call<string[]>(peer, `/v1/site/${app}/pulls`, {})
    } catch (error) {
      if (error instanceof SiteAway || (error instanceof Refusal && error.status === 404)) return []
      throw error
    }
  }

  async lastLines(unit: string, machineId: string, count: number): Promise<string[]> {
    const peer = { ...this.peer(machineId), signal: AbortSignal.timeout(LINES_MS_MAX) }
    return (await call<string[]>(peer, `/v1/units/${encodeURIComponent(unit)}/lines`, {})).slice(-count)
  }

  async *upload({ machineId, upload }: Seed): AsyncGenerator<Uint8Array> {
    const peer = this.peer(machineId)
    const answer = await open(peer, 'GET', `/v1/uploads/${encodeURIComponent(upload)}`)
    try {
      yield* answer
    } catch (error) {
      throw away(peer.name, error)
    }
  }
}

/** `siteRoutes` serves `Sites`, and `appctl`. */
export function siteRoutes({ store, units, data, journal }: Local): Route[] {
  // An order may come late, from a leader that was cut off. It must not delete data, or recreate any.
  const wanted = async (app: string, isAsked: (head: Head) => boolean): Promise<AppState> => {
    const state = isAppName(app) ? await store.read(app) : undefined
    if (state === undefined || !isAsked(state.head))
      throw new Refusal(409, 'the app does not ask for this work now')
    return state
  }
  const revisionOf = async (app: string, number: number): Promise<Revision> =>
    (
      await wanted(app, head => head.phase === 'preparing' && head.target === number && !head.transfer)
    ).revisions.get(number)!
  const work = (name: string, run: (app: string, order: PrepareRequest) => Promise<unknown>): Route => ({
    method: 'POST',
    path: `/v1/site/*/${name}`,
    async answer(exchange, app) {
      const order = readOrder(await exchange.json())
      await exchange.lines(async () => (await run(app!, order)) ?? {})
    },
  })
  const forUnit = (
    name: string,
    isLocal: boolean,
    run: (unit: string, progress: (line: string) => void, signal: AbortSignal) => Promise<unknown>,
  ): Route => ({
    method: 'POST',
    path: `/v1/units/*/${name}`,
    isLocal,
    answer: (exchange, unit) =>
      exchange.lines(async progress => (await run(unit!, progress, exchange.signal)) ?? {}),
  })
  return [
    work('images', async (app, { number, services }) => {
      const { revisions } = await wanted(
        app,
        ({ good, target }) => number > 0 && [good, target].includes(number),
      )
      return await units.fetchImages(revisions.get(number)!, services)
    }),
    work('pulls', async app => units.pullLines(app)),
    work('make', async (app, { number, made, seed }) =>
      data.makeData(await revisionOf(app, number), made, seed),
    ),
    work('delete', async (app, { made }) => {
      await wanted(app, isDeleting)
      await units.removeContainers(app)
      await data.deleteData(app, made)
    }),
    work('contents', (_, { made }) => data.withContent(made)),
    work('leftovers', async app => {
      const { head } = await wanted(app, isDeleting)
      if (await data.hasData(app)) await units.removeContainers(app)
      await data.deleteLeftovers(app, head)
    }),
    forUnit('create', true, (unit, progress, signal) => units.create(unit, progress, signal)),
    forUnit('ready', true, (unit, progress, signal) => units.ready(unit, progress, signal)),
    forUnit('lines', false, async unit => {
      const instance = instanceOf(unit)
      if (instance === undefined) throw new Refusal(404, 'this unit does not belong to an app')
      const app = await store.read(instance.app)
      return shownLines(await journal(unit, LINES_READ), instance, app && versionOf(app, instance))
    }),
    {
      method: 'GET',
      path: '/v1/uploads/*',
      answer: async (exchange, id) => exchange.archive(await data.readUpload(id!)),
    },
  ]
}

function isDeleting({ phase, deletesData }: Head): boolean {
  return phase === 'removing' && deletesData === true
}

function readOrder(value: unknown): PrepareRequest {
  const { number = 0, services = [], made = [], seed } = (value ?? {}) as Partial<PrepareRequest>
  if (![services, made].every(list => Array.isArray(list) && list.every(item => typeof item === 'string')))
    throw new Refusal(400, 'services and made must be lists of names')
  return { number, services, made, ...(seed && { seed }) }
}
