// The routes that carry an app's data as a tar: out of the home, and to it.

import { json } from 'node:stream/consumers'
import { lastMounts } from '#lib/apps/mounted.ts'
import { machinesNamed } from '#lib/apps/plan/home.ts'
import { type AppState, stateOf, unitsOf, versionOf } from '#lib/apps/rollout/view.ts'
import { UserError } from '#lib/errors.ts'
import type { AppData } from '../../data/host/data.ts'
import type { LocalFleet } from '../../fleet/host/fleet.ts'
import { open } from './call.ts'
import type { Exchange } from './exchange.ts'
import type { Sites } from './sites.ts'

interface Parts {
  machineId: string
  fleet: LocalFleet
  data: AppData
  sites: Sites
}

/** `exportData` answers with the archive of an app's data. */
export async function exportData(parts: Parts, app: AppState, exchange: Exchange): Promise<void> {
  const [{ name }, view] = [app, await parts.fleet.look()]
  const { home, made } = app.head
  if (home === undefined || made.length === 0) {
    const others = [...new Set(lastMounts(app).map(({ key }) => key))].join(', ')
    if (others === '') throw new UserError(`${name} has no data`)
    throw new UserError(
      `${name} writes only to ${others}, which no export includes`,
      `copy the files from ${home?.name ?? 'its machines'}`,
    )
  }
  if (!view.machines.has(home.id))
    throw new UserError(`${home.name} has the data of ${name}, and is unreachable`)
  const isLive = exchange.query.get('live') === '1'
  const isDown = (unit: string): boolean =>
    stateOf(view, unit) === 'failed' ||
    (stateOf(view, unit) === 'stopped' &&
      (view.states.get(unit) ?? []).every(({ systemdActiveState = '' }) =>
        ['inactive', 'failed'].includes(systemdActiveState),
      ))
  const writers = unitsOf(view, name)
    .filter(unit => versionOf(app, unit)?.data.length !== 0 && !isDown(unit.name))
    .map(unit => unit.name)
  if (writers.length > 0 && !isLive)
    throw new UserError(
      `services with data run, so their files may not fit together`,
      `run fleetctl stop ${name} first, or add --live`,
    )
  await exchange.archive(
    home.id === parts.machineId
      ? await parts.data.exportData(name, made)
      : await open(parts.sites.peer(home.id), 'GET', `/v1/apps/${name}/export?live=1`),
  )
}

/** `upload` keeps an archive on the machine that the request names. */
export async function upload({ machineId, fleet, data, sites }: Parts, exchange: Exchange): Promise<void> {
  const word = exchange.query.get('machine')
  const found = word === null ? [{ id: machineId }] : machinesNamed(await fleet.look(), word)
  if (found.length !== 1) throw new UserError('no single machine of that name is up')
  const { id } = found[0]!
  exchange.send(
    id === machineId
      ? { machineId, upload: await data.saveUpload(exchange.bytes()) }
      : await json(await open(sites.peer(id), 'POST', '/v1/uploads', exchange.bytes())),
  )
}
