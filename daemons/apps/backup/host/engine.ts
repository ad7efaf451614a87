import { isThere } from '#lib/host/files.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import type { Route } from '../../api/host/server.ts'
import { Replacement } from '../../data/host/replace.ts'
import { writersOf } from '../../docker/host/writers.ts'
import { ClusterPoints } from './cluster.ts'
import type { Context } from './context.ts'
import { Jobs } from './jobs.ts'
import { Keeper } from './keeper.ts'
import { LogReceiver } from './log-receiver.ts'
import { LogShipper } from './log-shipper.ts'
import { Maker } from './maker.ts'
import { watchProtection } from './offsite.ts'
import { OldData } from './old-data.ts'
import { Places } from './places.ts'
import { clientRoutes } from './routes.ts'
import { Scratch } from './scratch.ts'
import { Shelf } from './shelf.ts'
import { type Engine, siteRoutes } from './site-routes.ts'
import { Tester } from './tester.ts'
import { Transfers } from './transfers.ts'
import { repeat } from './work.ts'

/** The parts that touch disks and other machines. A simulation has its own. */
interface Replaceable {
  places?: Places
  shelf?: Shelf
  replacement?: Replacement
}

interface OpenEngine {
  routes: Route[]
  /** The timed work. `run` repeats each until the daemon ends. */
  tasks: Record<string, () => Promise<void>>
  run(): Promise<void>
}

/** `openEngine` puts the parts of backups together. */
export function openEngine(context: Context, replaced: Replaceable = {}): OpenEngine {
  const { places = new Places(context), shelf = new Shelf(context, places) } = replaced
  const { store, records, machine, docker, tools } = context
  const jobs = new Jobs(context)
  const [maker, keeper] = [new Maker(context, places, jobs), new Keeper(context, places, shelf)]
  const [logShipper, logs] = [new LogShipper(context, maker, jobs), new LogReceiver(context, keeper, shelf)]
  const [scratch, cluster] = [
    new Scratch(context, shelf),
    new ClusterPoints(context, places, shelf, keeper.remover),
  ]
  const runs = (app: string): Promise<boolean> => runsHere(context, app)
  const { replacement = new Replacement({ ...context, volumes: docker, runs }) } = replaced
  const [tester, transfers] = [
    new Tester(context, keeper, scratch, logs.store),
    new Transfers(context, places, maker, replacement),
  ]
  const oldData = new OldData(context, places, replacement)
  const engine: Engine = {
    context,
    places,
    shelf,
    maker,
    keeper,
    scratch,
    tester,
    transfers,
    replacement,
    oldData,
    logs,
  }

  const isOwn = (name: string): boolean => {
    const [kind, app = ''] = name.split('.')
    if (kind === 'home') return store.apps()?.get(app)?.head.home?.id === machine.id
    return kind === 'keeper' ? keeper.apps().includes(app) : cluster.lease.isHeld
  }
  const cleanUp = async (): Promise<void> => {
    if (store.apps() !== undefined) await records.flush(isOwn)
    await oldData.reconcile()
  }
  const tasks = {
    verify: () => oldData.verify(),
    cleanUp,
    maker: () => maker.look(),
    keeper: () => keeper.look(),
    tester: () => tester.look(),
    logShipper: () => logShipper.reconcile(),
    logs: () => logs.reconcile(),
    cluster: () => cluster.look(),
    protection: async () => (cluster.lease.isHeld ? await watchProtection(engine) : undefined),
  }
  // The extension may be removed while the daemon runs.
  const repeatTask = (task: () => Promise<void>) =>
    repeat(context, async () => ((await isThere(tools.marker)) ? await task() : undefined))
  return {
    routes: [...clientRoutes(engine), ...siteRoutes(engine), ...logs.routes()],
    tasks,
    run: async () => {
      await Promise.all([holdLease(context, cluster), ...Object.values(tasks).map(repeatTask)])
      await logShipper.close()
    },
  }
}

async function holdLease({ tools, minuteMs, signal }: Context, cluster: ClusterPoints): Promise<void> {
  while (!signal.aborted) {
    const isAble = cluster.isWanted && (await isThere(tools.marker))
    await clock.sleep(isAble ? await cluster.lease.tend(signal) : minuteMs / 12, signal)
  }
}

async function runsHere({ store, docker }: Context, app: string): Promise<boolean> {
  const services = [...(store.apps()?.get(app)?.revisions.values() ?? [])].flatMap(one => one.services)
  const names = services.flatMap(one => (one.isAtHome ? one.name : []))
  return (await writersOf(docker, app, names)).length > 0
}
