// `fleetctl run`: docs/protocols/apps.md, "API".

import { requireManual } from '#lib/apps/jobs/orders.ts'
import { isAppName } from '#lib/apps/names.ts'
import { runningOf } from '#lib/apps/plan/plan.ts'
import type { Service } from '#lib/apps/revision.ts'
import { type AppState, type FleetView, namesOf, reportsOf, stateOf } from '#lib/apps/rollout/view.ts'
import type { OneOffBody, RunBody } from '#lib/apps/shapes.ts'
import { DEFAULT_ARCH } from '#lib/architecture.ts'
import { archOfMachine } from '#lib/fleet/architecture.ts'
import type { LocalFleet } from '../../fleet/host/fleet.ts'
import type { AppStore } from '../../store/store.ts'
import type { Units } from '../../units/host/units.ts'
import { Refusal } from '../refusal.ts'
import { call } from './call.ts'
import type { Route } from './server.ts'
import type { Sites } from './sites.ts'

interface Parts {
  machineId: string
  store: AppStore
  fleet: LocalFleet
  sites: Sites
  units: Units
}

/** `oneOffRoutes` has the machine on which a service runs create a container like the service's. */
export function oneOffRoutes({ machineId, store, fleet, sites, units }: Parts): Route[] {
  const find = async (name: string, order: RunBody): Promise<{ app: AppState; service: Service }> => {
    const app = isAppName(name) ? await store.read(name) : undefined
    const service = runningOf(app)?.services.find(one => one.name === order.service)
    if (app === undefined || service === undefined || app.head.phase === 'removing')
      throw new Refusal(404, 'the running revision has no such service', 'see fleetctl apps')
    requireManual(runningOf(app)?.jobs?.find(job => job.name === service.name))
    // What it wrote would be left behind.
    if (app.head.transfer !== undefined)
      throw new Refusal(409, `the data of ${name} is being replaced or moved`, 'wait until that is done')
    return { app, service }
  }
  return [
    {
      method: 'POST',
      path: '/v1/apps/*/run',
      async answer(exchange, name) {
        const order = readOrder(await exchange.json())
        const [{ app, service }, view] = [await find(name!, order), await fleet.look()]
        if (order.command.length === 0) requireSoleWriter(app, service, view)
        const { id, name: host, ip } = machineFor(app, service, view, machineId)
        const peer = { ...sites.peer(id), signal: exchange.signal }
        await exchange.lines<OneOffBody>(async progress => ({
          container: await call<string>(peer, `/v1/site/${app.name}/run`, order, progress),
          machine: { id, name: host, ip },
        }))
      },
    },
    {
      method: 'POST',
      path: '/v1/site/*/run',
      async answer(exchange, name) {
        const order = readOrder(await exchange.json())
        const { app, service } = await find(name!, order)
        const instance = { app: app.name, service: service.name, since: service.since, index: 1 }
        await exchange.lines(progress => units.createOneOff(instance, order, progress, exchange.signal))
      },
    },
  ]
}

/** A database cannot tell that another container has its files open, and two would ruin them. */
function requireSoleWriter({ name }: AppState, service: Service, view: FleetView): void {
  const runs = namesOf(name, service).some(
    unit => view.units.has(unit) && !['stopped', 'failed'].includes(stateOf(view, unit)),
  )
  if (runs && service.data.length > 0)
    throw new Refusal(
      409,
      `${service.name} runs, and a second one would write to the same data`,
      `name a command, or run fleetctl stop ${name} ${service.name} first`,
    )
}

/** A machine with an instance has the image, and meets the constraints. */
function machineFor(app: AppState, service: Service, view: FleetView, own: string) {
  const {
    name,
    head: { home },
  } = app
  const arch = runningOf(app)?.arch ?? DEFAULT_ARCH
  const fitting = [...view.machines.values()].filter(one => archOfMachine(one) === arch).map(({ id }) => id)
  const any = fitting.includes(own) ? own : (fitting[0] ?? '')
  const running = namesOf(name, service).flatMap(unit => reportsOf(view, unit))
  const machine = view.machines.get(
    service.isAtHome ? (home?.id ?? '') : (running.find(Boolean)?.machineID ?? any),
  )
  if (machine !== undefined) return machine
  throw new Refusal(
    409,
    `${service.name} lives on ${home?.name ?? 'a machine'}, which is unreachable`,
    'run it when that is up',
  )
}

function readOrder(value: unknown): RunBody {
  const { service, command = [], user = '', variables = [], hasTerminal } = (value ?? {}) as Partial<RunBody>
  const isValid = [command, variables, [service, user]].every(
    list => Array.isArray(list) && list.every(item => typeof item === 'string'),
  )
  if (!isValid)
    throw new Refusal(400, 'the request needs a service, and lists of texts as command and variables')
  return { service: service!, command, user, variables, hasTerminal: hasTerminal === true }
}
