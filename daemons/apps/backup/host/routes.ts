// The routes for fleetctl: #lib/apps/backup/shapes.ts lists them.

import { packData } from '#lib/apps/archive/host/pack.ts'
import { placeOf } from '#lib/apps/archive/manifest.ts'
import { checkNewOffsite, kitOf } from '#lib/apps/backup/offsite.ts'
import { bare, nameOf, roomFor, shortName, sizeText } from '#lib/apps/backup/points.ts'
import { type HomeRecord, type KeeperRecord, writableOffsite } from '#lib/apps/backup/records.ts'
import { changePolicy, keepText, policyOf } from '#lib/apps/backup/settings.ts'
import {
  BACKUPS_PATH,
  type BackupRow,
  type MachineRow,
  type PointsBody,
  type PolicyBody,
  type RecoverBeforeBody,
  type RecoverBody,
  type TransferBody,
} from '#lib/apps/backup/shapes.ts'
import { backupsOf } from '#lib/apps/backup/status.ts'
import { withAppPaths } from '#lib/apps/mounted.ts'
import { runningOf } from '#lib/apps/plan/plan.ts'
import { UserError } from '#lib/errors.ts'
import { Turns } from '#lib/turns.ts'
import { allApps } from '../../api/host/apps.ts'
import type { Route } from '../../api/host/server.ts'
import { Refusal } from '../../api/refusal.ts'
import { catalogueOf, pointIn } from './catalogue.ts'
import type { Progress } from './context.ts'
import { deleteDamaged, deletePoints } from './deletion.ts'
import { requireFailover } from './failover-needs.ts'
import { setOffsite, tryOffsite } from './offsite.ts'
import { machineNamed, Planner } from './planner.ts'
import { PointReader } from './reader.ts'
import { Recovery } from './recover.ts'
import { recoverBefore } from './recover-before.ts'
import { caughtUp, type Engine, posted } from './site-routes.ts'

/** `clientRoutes` returns the API for clients. */
export function clientRoutes(engine: Engine): Route[] {
  const { context, places } = engine
  const { records, store, minuteMs } = context
  const [planner, recoveries] = [new Planner(context, places), new Turns()]
  const routes: Route[] = [
    {
      method: 'GET',
      path: BACKUPS_PATH,
      answer: async exchange => exchange.send(backupsOf(records, await allApps(store), minuteMs, Date.now())),
    },
    posted(
      '/machines',
      async (): Promise<MachineRow[]> =>
        (await places.sites()).map(({ id, name, state, old, lost }) => ({
          id,
          name,
          state,
          old,
          ...(lost && { lost }),
        })),
    ),
    ...['/policy', '/settings'].map(path => posted<PolicyBody>(path, (_, body) => setPolicy(engine, body))),
    posted<{ offsite?: unknown }>('/kit', async (_, { offsite }, progress) => {
      const settings = await records.settings()
      const place = offsite === undefined ? settings.offsite : checkNewOffsite(offsite)
      if (offsite !== undefined) await tryOffsite(engine, place!, progress)
      return kitOf(settings.password, place)
    }),
    posted<{ offsite?: unknown }>('/offsite', (_, { offsite }) =>
      setOffsite(engine, offsite === undefined ? undefined : checkNewOffsite(offsite)),
    ),
    posted<RecoverBody>('/recover', (_, body, progress) =>
      recoveries.take(() =>
        new Recovery(context, places, { ...body, homes: body.homes ?? {} }, progress).run(),
      ),
    ),
    posted<RecoverBeforeBody>('/recover-before', (_, body, progress) =>
      recoveries.take(() => recoverBefore(engine, body, progress)),
    ),
    posted('/apps/*/points', name => pointsOf(engine, name)),
    posted<{ isTested?: boolean }>('/apps/*/point', (name, { isTested }, progress) =>
      backUp(engine, name, isTested === true, progress),
    ),
    posted<TransferBody>('/apps/*/restore', (name, body) => planner.restore(name, body)),
    posted<TransferBody>('/apps/*/move', (name, body) => planner.move(name, body)),
    ...exportRoutes(engine),
    posted('/apps/*/delete', name => deletePoints(engine, name)),
    posted<{ app?: string }>('/delete-damaged', (_, { app }) => deleteDamaged(engine, app)),
  ]
  // A daemon that its socket has just started has not read the records yet.
  return routes.map(route => ({
    ...route,
    answer: async (...given) => {
      await allApps(store)
      await caughtUp(context, () => records.isFresh)
      await route.answer(...given)
    },
  }))
}

/** Unpacking may take longer than a client waits for the first byte of an archive, so an export has two requests. */
function exportRoutes({ context, places, scratch }: Engine): Route[] {
  return [
    posted<{ point?: string }>('/apps/*/unpack', async (name, { point: word = '' }, progress) => {
      await places.requireExtension()
      const point = pointIn(await catalogueOf(context, places, name, await places.sites()), name, word)
      if (!(await scratch.hasRoomFor(point)))
        throw new UserError(
          `${context.machine.name} has no room to unpack ${sizeText(roomFor(point))}`,
          'ask another machine by --tunnel',
        )
      progress(`unpacking backup ${point.number} on ${context.machine.name}`)
      await using reader = await PointReader.open(context, places, name, nameOf(point))
      const unpacked = await reader.read(copy => scratch.unpack(copy.repository, copy, progress))
      scratch.offer(unpacked)
      return { id: unpacked.id }
    }),
    {
      method: 'GET',
      path: `${BACKUPS_PATH}/exports/*`,
      async answer(exchange, id) {
        await using unpacked = scratch.claim(id!)
        if (unpacked === undefined)
          throw new Refusal(404, 'the unpacked backup is gone', 'run the command again')
        const { manifest, folder } = unpacked
        await exchange.archive(
          packData(
            manifest.app,
            new Map(manifest.data.map(key => [key, `${context.root}${folder}/${placeOf(key)}`])),
          ),
        )
      },
    },
  ]
}

async function setPolicy({ context }: Engine, { app: name, ...changes }: PolicyBody): Promise<void> {
  const { store, records, fleet } = context
  const { skip = [], ...words } = changes
  if (
    !Array.isArray(skip) ||
    ![name ?? '', ...skip, ...Object.values(words)].every(word => typeof word === 'string')
  )
    throw new Refusal(400, 'the settings must be texts')
  const [app, view] = [(await allApps(store)).find(one => one.name === name), await fleet.look()]
  if (name !== undefined && app === undefined && !records.apps().includes(name))
    throw new Refusal(404, 'there is no such app', 'fleetctl backups lists them')
  const named = (word: string) => {
    const machine = machineNamed(view, word)
    if (machine.id === app?.head.home?.id)
      throw new UserError(`--on: ${machine.name} is the home of ${name}`, 'name another machine')
    return machine
  }
  const scene = {
    app: name === undefined ? undefined : { name, made: app?.head.made ?? [] },
    machineNamed: named,
  }
  // The wait can be changed while a machine is down.
  const isOn = Boolean(policyOf(records.get('settings'), name ?? '').failoverMs)
  if (!isOn && changePolicy({}, changes, scene).failoverMs) await requireFailover(context)
  await records.change(settings => {
    if (name === undefined) return { ...settings, all: changePolicy(settings.all, changes, scene) }
    const old = Object.hasOwn(settings.apps, name) ? settings.apps[name]! : {}
    return { ...settings, apps: { ...settings.apps, [name]: changePolicy(old, changes, scene) } }
  })
}

async function pointsOf({ context, places }: Engine, name: string): Promise<PointsBody> {
  await places.requireExtension()
  const { points, notes } = await catalogueOf(context, places, name, await places.sites())
  const { keep, skip, pauseMs, on } = policyOf(context.records.get('settings'), name)
  const { pauses } = context.records.get(`home.${name}`) ?? {}
  return {
    points: points.map(point => ({
      ...bare(point),
      name: shortName(point, points),
      bytes: point.bytes,
      places: point.places,
      ...(point.damaged && { damaged: point.damaged }),
    })),
    notes,
    policy: { keep: keepText(keep), skip, pauseMs, ...(on && { on: on.name }), ...(pauses && { pauses }) },
  }
}

async function backUp(
  { context, places }: Engine,
  name: string,
  isTested: boolean,
  progress: Progress,
): Promise<BackupRow> {
  const { store, fleet, records, minuteMs } = context
  const app = await store.read(name)
  if (app === undefined) throw new Refusal(404, 'there is no such app', 'fleetctl apps lists them')
  const { home, made } = withAppPaths(app.head, runningOf(app))
  if (home === undefined || made.length === 0) throw new UserError(`${name} has no data`)
  const machine = (await fleet.look()).machines.get(home.id)
  if (machine === undefined) throw new UserError(`${home.name} has the data of ${name}, and is unreachable`)
  progress(`making a backup on ${home.name}`)
  const record = await places.ask<HomeRecord>(machine, name, 'point', {}, progress)
  await caughtUp(context, () => records.get('settings') !== undefined)
  if (writableOffsite(records) && !record.isDirect) progress(`${record.on!.name} sends it off-site`)
  const kept = await places.ask<KeeperRecord>(
    record.on!,
    name,
    'keep',
    { number: record.last!.number, isTested },
    progress,
  )
  // This machine's copy may not have the two records yet.
  const fresh: Record<string, object> = { [`home.${name}`]: record, [`keeper.${name}`]: kept }
  const source = { get: (key: string) => fresh[key] ?? records.get(key as 'cluster'), apps: () => [name] }
  return backupsOf(source as never, [app], minuteMs, Date.now()).apps[0]!
}
