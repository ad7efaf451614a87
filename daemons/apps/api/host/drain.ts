// The routes for drains and planned restarts: #lib/apps/drain/shapes.ts lists them.

import { setTimeout as pause } from 'node:timers/promises'
import { DrainWatch, drainPlan } from '#lib/apps/drain/plan.ts'
import { servicesOf } from '#lib/apps/drain/serving.ts'
import type { DrainBody, RestartBody, RestartWorkBody, ServingBody } from '#lib/apps/drain/shapes.ts'
import { isDrained } from '#lib/fleet/drain.ts'
import type { LocalFleet } from '../../fleet/host/fleet.ts'
import type { Ingress } from '../../ingress/host/ingress.ts'
import type { PlannedRestart } from '../../restart/restart.ts'
import type { AppStore } from '../../store/store.ts'
import type { Dns } from '../../world.ts'
import { Refusal } from '../refusal.ts'
import { allApps } from './apps.ts'
import type { Route } from './server.ts'

const POLL_MS = 500
/** The copy of fleet's state shows a drain this long after it was set, at the latest. */
const MARK_MS_MAX = 30_000

interface Parts {
  store: AppStore
  fleet: LocalFleet
  ingress: Ingress
  restart: PlannedRestart
  dns?: Pick<Dns, 'awaited'>
}

/** `drainRoutes` serves `fleetctl drain`, and this machine's locksmith. */
export function drainRoutes(parts: Parts): Route[] {
  const { store, fleet, ingress, restart } = parts
  const planFor = async (id: string): Promise<DrainBody> => ({
    instances: drainPlan(id, await allApps(store), await fleet.look()),
  })
  const local = (method: string, path: string, answer: Route['answer']): Route => ({
    method,
    path,
    isLocal: true,
    answer,
  })
  return [
    {
      method: 'GET',
      path: '/v1/machines/*/drain',
      answer: async (exchange, id) => exchange.send(await planFor(id!)),
    },
    {
      method: 'POST',
      path: '/v1/machines/*/drain',
      answer: (exchange, id) =>
        exchange.lines(async progress => {
          await untilDrained(parts, id!, progress, exchange.signal)
          return await planFor(id!)
        }),
    },
    {
      method: 'GET',
      path: '/v1/serving',
      async answer(exchange) {
        const services = servicesOf(await allApps(store), await fleet.look())
        exchange.send({ services, proxy: await ingress.state() } satisfies ServingBody)
      },
    },
    local('GET', '/v1/restart/work', async exchange => {
      await Promise.all([allApps(store), fleet.look()])
      exchange.send({ work: restart.work() } satisfies RestartWorkBody)
    }),
    local('POST', '/v1/restart/drain', async exchange => {
      await Promise.all([allApps(store), fleet.look()])
      exchange.send({ waiting: (await restart.drain()).join(', ') } satisfies RestartBody)
    }),
    local('POST', '/v1/restart/leave', exchange =>
      exchange.lines(async () => {
        await restart.leave()
        return {}
      }),
    ),
    local('DELETE', '/v1/restart', async exchange => {
      restart.stay()
      exchange.send({})
    }),
  ]
}

/** The client bounds this wait: it ends when the client leaves. */
async function untilDrained(
  { store, fleet, dns }: Parts,
  id: string,
  progress: (line: string) => void,
  signal: AbortSignal,
): Promise<void> {
  const watch = new DrainWatch(id)
  const beganAt = performance.now()
  for (let said = ''; !signal.aborted; await pause(POLL_MS)) {
    const [apps, view] = [await allApps(store), await fleet.look()]
    const machine = view.machines.get(id)
    const waitedMs = performance.now() - beganAt
    const waiting = [...watch.pending(apps, view), ...(dns?.awaited(id, waitedMs) ?? [])].join(', ')
    if (waiting === '') return
    if (machine !== undefined && !isDrained(machine) && waitedMs > MARK_MS_MAX)
      throw new Refusal(409, `${machine.name} is not drained any more`)
    if (waiting !== said) progress(waiting)
    said = waiting
  }
}
