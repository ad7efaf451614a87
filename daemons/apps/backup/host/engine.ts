import { isThere } from '#lib/host/files.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import type { Route } from '../../api/host/server.ts'
import { Replacement } from '../../data/host/replace.ts'
import { writersOf } from '../../docker/host/writers.ts'
import { ClusterPoints } from './cluster.ts'
import type { Context } from './context.ts'
import { Jobs } from './jobs.ts'
import { Keeper } from './keeper.ts'
import { Maker } from './maker.ts'
import { Places } from './places.ts'
import { clientRoutes } from './routes.ts'
import { Scratch } from './scratch.ts'
import { Shelf } from './shelf.ts'
import { type Engine, siteRoutes } from './site-routes.ts'
import { Tester } from './tester.ts'
import { Transfers } from './transfers.ts'
import { repeat } from './work.ts'

/** `openEngine` puts the parts of backups together. `run` does their work until the daemon ends. */
export function openEngine(context: Context): { routes: Route[]; run(): Promise<void> } {
  const { store, records, machine, docker, tools, signal } = context
  const places = new Places(context)
  const shelf = new Shelf(context, places)
  const [maker, keeper] = [new Maker(context, places, new Jobs(context)), new Keeper(context, places, shelf)]
  const [scratch, cluster] = [new Scratch(context, shelf), new ClusterPoints(context, places, shelf)]
  const runs = async (app: string): Promise<boolean> => {
    const services = [...(store.apps()?.get(app)?.revisions.values() ?? [])].flatMap(one => one.services)
    return (
      (
        await writersOf(
          docker,
          app,
          services.flatMap(one => (one.isAtHome ? one.name : [])),
        )
      ).length > 0
    )
  }
  const replacement = new Replacement({ ...context, volumes: docker, runs })
  const [tester, transfers] = [
    new Tester(context, keeper, scratch),
    new Transfers(context, places, maker, replacement),
  ]
  const engine: Engine = { context, places, shelf, maker, keeper, scratch, tester, transfers, replacement }

  const isOwn = (name: string): boolean => {
    const [kind, app = ''] = name.split('.')
    if (kind === 'home') return store.apps()?.get(app)?.head.home?.id === machine.id
    return kind === 'keeper' ? keeper.apps().includes(app) : cluster.lease.isHeld
  }
  const tend = async (): Promise<void> => {
    if (store.apps() !== undefined) await records.flush(isOwn)
    for (const app of await replacement.apps())
      await replacement.tend(
        app,
        () => store.apps()?.get(app)?.head,
        records.get(`home.${app}`)?.last?.generation ?? -1,
      )
  }
  const holdLease = async (): Promise<void> => {
    while (!signal.aborted) {
      const isAble = cluster.isWanted && (await isThere(tools.marker))
      await clock.sleep(isAble ? await cluster.lease.tend(signal) : context.minuteMs / 12, signal)
    }
  }
  // The extension may be removed while the daemon runs.
  const looks = [
    tend,
    () => maker.look(),
    () => keeper.look(),
    () => tester.look(),
    () => cluster.look(),
  ].map(look => async () => ((await isThere(tools.marker)) ? await look() : undefined))
  return {
    routes: [...clientRoutes(engine), ...siteRoutes(engine)],
    run: async () => void (await Promise.all([holdLease(), ...looks.map(look => repeat(context, look))])),
  }
}
