// The routes between machines: docs/protocols/apps-backup.md, "Routes".

import { outermost } from '#lib/apps/archive/manifest.ts'
import type { HomeRecord, KeeperRecord, Machine } from '#lib/apps/backup/records.ts'
import { BACKUPS_PATH } from '#lib/apps/backup/shapes.ts'
import type { Transfer } from '#lib/apps/head.ts'
import { isAppName } from '#lib/apps/names.ts'
import { busyReason } from '#lib/apps/rollout/begin.ts'
import { UserError } from '#lib/errors.ts'
import { isThere } from '#lib/host/files.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import type { Route } from '../../api/host/server.ts'
import { Refusal } from '../../api/refusal.ts'
import { mountPointOf } from '../../data/host/disk.ts'
import type { Incoming, Replacement } from '../../data/host/replace.ts'
import type { PointName } from '../follow/files.ts'
import { sharedPaths } from './contents.ts'
import type { Context, Progress } from './context.ts'
import { deleteDamagedHere, deleteHere } from './deletion.ts'
import { DamageFound } from './handover.ts'
import { jobOf } from './jobs.ts'
import type { Keeper } from './keeper.ts'
import type { LogReceiver } from './log-receiver.ts'
import type { Maker } from './maker.ts'
import type { OldData } from './old-data.ts'
import { CLUSTER, type Places, type SiteFacts } from './places.ts'
import type { Scratch } from './scratch.ts'
import type { Shelf } from './shelf.ts'
import type { Tester } from './tester.ts'
import type { Transfers } from './transfers.ts'

/** A machine's copy of the records may be a moment behind that of the one who asks. */
const CATCH_UP_MS_MAX = 30_000
const CATCH_UP_POLL_MS = 50

export interface Engine {
  context: Context
  places: Places
  shelf: Shelf
  maker: Maker
  keeper: Keeper
  scratch: Scratch
  tester: Tester
  transfers: Transfers
  replacement: Replacement
  oldData?: OldData
  logs?: LogReceiver
}

/** `posted` returns a route that takes JSON and answers in lines. A `*` in its path is an app's name. */
export function posted<Body>(
  path: string,
  work: (name: string, body: Body, progress: Progress) => Promise<unknown>,
): Route {
  return {
    method: 'POST',
    path: BACKUPS_PATH + path,
    async answer(exchange, name = '') {
      const body = await exchange.json()
      if (
        path.includes('*') &&
        !isAppName(name) &&
        !(name === CLUSTER && /\/(open|delete-damaged)$/.test(path))
      )
        throw new Refusal(404, 'there is no such app', 'fleetctl backups lists them')
      if (typeof body !== 'object' || body === null) throw new Refusal(400, 'the body must be an object')
      await exchange.lines(async progress => (await work(name, body as Body, progress)) ?? {})
    },
  }
}

/** `caughtUp` waits until this machine has heard what another has written. @throws UserError */
export async function caughtUp({ machine, signal }: Context, hasHeard: () => boolean): Promise<void> {
  for (let waitedMs = 0; !hasHeard(); waitedMs += CATCH_UP_POLL_MS) {
    if (waitedMs > CATCH_UP_MS_MAX || signal.aborted)
      throw new UserError(`${machine.name} has no news from etcd`)
    await clock.sleep(CATCH_UP_POLL_MS, signal)
  }
}

/** `siteRoutes` serves the other machines. */
export function siteRoutes(engine: Engine): Route[] {
  const { context, places, shelf, keeper, tester, transfers, replacement, logs } = engine
  const { records, fleet } = context
  return [
    {
      method: 'GET',
      path: `${BACKUPS_PATH}/site`,
      answer: async exchange => exchange.send(await factsOf(engine)),
    },
    ...['GET', 'HEAD', 'POST', 'DELETE'].map(
      (method): Route => ({ method, path: '/v1/repositories/**', answer: exchange => shelf.serve(exchange) }),
    ),
    posted<{ isDirect?: boolean }>('/site/*/open', async (name, { isDirect }) => {
      await places.requireExtension()
      await caughtUp(context, () => records.get('settings') !== undefined)
      if (name !== CLUSTER) return await keeper.open(name, isDirect === true)
      const holder = (await places.sites()).find(
        site => site.repositories.includes(CLUSTER) && site.id !== context.machine.id,
      )
      await shelf.ensure(CLUSTER, async () => holder && places.on(holder, CLUSTER))
      return {}
    }),
    posted('/site/*/point', (name, _, progress) => pointNow(engine, name, progress)),
    posted<{ number: number; isTested: boolean }>(
      '/site/*/keep',
      async (name, { number, isTested }, progress): Promise<KeeperRecord> => {
        await caughtUp(
          context,
          () => keeper.apps().includes(name) && records.get(`home.${name}`)!.last!.number >= number,
        )
        // A test that finds damage heals what a copy would fail on.
        const copying = keeper.copy(name)
        await (isTested ? copying.catch(() => {}).then(() => tester.test(name, progress)) : copying).catch(
          error => {
            if (keeper.recordOf(name).offsiteProblem === undefined || isTested) throw error
          },
        )
        return keeper.recordOf(name)
      },
    ),
    posted<{ from: Machine; isKept?: boolean }>('/site/*/collect', async (name, { from, isKept }) => {
      const machine = (await fleet.look()).machines.get(from?.id)
      if (machine === undefined) throw new Refusal(409, 'that machine is not up')
      return await keeper.collect(name, machine, isKept === true).catch(error => {
        // The former machine's repository is one to heal from.
        if (error instanceof DamageFound) tester.suspect(name)
        throw error
      })
    }),
    posted('/site/*/delete', name => deleteHere(engine, name)),
    posted<PointName>('/site/*/logs', async (name, point) => (await logs?.offer(name, point)) ?? []),
    posted('/site/*/delete-damaged', name => deleteDamagedHere(engine, name)),
    posted<{ id: string }>('/site/*/hold', (name, { id }) => keeper.remover.holds.hold(name, `${id}`)),
    posted<{ id: string }>('/site/*/release', async (_, { id }) => keeper.remover.holds.release(`${id}`)),
    posted('/site/*/suspect', async name => tester.suspect(name)),
    posted<Incoming>('/site/*/refusals', (app, incoming) => replacement.refusals({ ...incoming, app })),
    posted<{ keys: string[] }>('/site/*/shared', (name, { keys }) => sharedPaths(context.data, name, keys)),
    posted('/site/*/disks', name => disksOf(context, name)),
    posted<{ revision: number }>('/site/*/guard', (name, { revision }) => transfers.guard(name, revision)),
    posted<{ generation: number; step: Transfer['step'] }>('/site/*/transfer', (name, { generation, step }) =>
      transfers.step(name, generation, step),
    ),
  ]
}

async function factsOf({
  context,
  shelf,
  replacement,
  oldData,
  transfers,
  logs,
}: Engine): Promise<SiteFacts> {
  const old: SiteFacts['old'] = []
  for (const app of await replacement.apps()) {
    const apps = context.store.apps()
    const isUndeployed = apps !== undefined && (apps.get(app)?.head.phase ?? 'removed') === 'removed'
    for (const { path, isHeld, generation } of await replacement.oldData(app).catch(() => []))
      old.push({
        app,
        path,
        isHeld: isHeld && !oldData?.isDoubted(app, generation),
        ...(isUndeployed && { isUndeployed }),
      })
  }
  if (!(await isThere(context.tools.marker)))
    return { state: 'lacking', usage: { usedBytes: 0, totalBytes: 0 }, repositories: [], old }
  const repositories = [...(await shelf.apps()), ...((await isThere(shelf.pathOf(CLUSTER))) ? [CLUSTER] : [])]
  const lost = [...transfers.lost].filter(([, paths]) => paths.length > 0)
  return {
    state: 'ready',
    usage: await shelf.usage(),
    repositories,
    logs: (await logs?.store.apps()) ?? [],
    old,
    ...(lost.length > 0 && { lost: Object.fromEntries(lost) }),
  }
}

async function pointNow(
  { context, places, maker }: Engine,
  name: string,
  progress: Progress,
): Promise<HomeRecord> {
  await places.requireExtension()
  const app = await context.store.read(name)
  const [job, busy] = [jobOf(app, context.machine.id), busyReason(app)]
  if (busy !== undefined || job === undefined)
    throw new UserError(busy ?? `${name} is not deployed with data here`)
  await maker.point(job, { cause: 'user', progress })
  return context.records.get(`home.${name}`)!
}

async function disksOf({ store, data }: Context, name: string): Promise<Incoming['disks']> {
  const disks: Incoming['disks'] = {}
  for (const key of outermost((await store.read(name))?.head.made ?? [])) {
    const path = await data.pathOf(key)
    if (path !== undefined) disks[key] = await mountPointOf(path)
  }
  return disks
}
