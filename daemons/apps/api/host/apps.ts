// The routes for fleetctl: #lib/apps/shapes.ts lists them.

import { setTimeout as pause } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { publishedOf } from '#lib/apps/access/published.ts'
import type { Firewalls } from '#lib/apps/access/reach.ts'
import type { Head } from '#lib/apps/head.ts'
import { FACTS_MS_MAX } from '#lib/apps/machines.ts'
import { isAppName } from '#lib/apps/names.ts'
import { contentsOf, planRollback } from '#lib/apps/plan/rollback.ts'
import { headForAgain, headForUndeploy } from '#lib/apps/rollout/begin.ts'
import type { AppState, FleetView } from '#lib/apps/rollout/view.ts'
import {
  type AgainBody,
  type AppBody,
  type AppsBody,
  type RollbackBody,
  WAIT_MS_MAX,
} from '#lib/apps/shapes.ts'
import { type LastLine, statusOf } from '#lib/apps/status/status.ts'
import { OWN_ARCH } from '#lib/architecture.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import { readPolicy } from '#lib/firewall/host/policy.ts'
import type { AppData } from '../../data/host/data.ts'
import type { Images } from '../../docker/host/images.ts'
import type { LocalFleet } from '../../fleet/host/fleet.ts'
import type { Ingress } from '../../ingress/host/ingress.ts'
import { type AppStore, HeadChanged, StoreAway } from '../../store/store.ts'
import type { Mesh } from '../../units/host/mesh.ts'
import type { AutoUpdates, Backups, Dns, Failover, Jobs } from '../../world.ts'
import { deploy, type Planning, plan, readDeploy } from '../deploy.ts'
import { dryRun } from '../dry-run.ts'
import { readRedeploy, redeploy } from '../redeploy.ts'
import { Refusal } from '../refusal.ts'
import { exportData, upload } from './archives.ts'
import type { Exchange } from './exchange.ts'
import type { FirewallWatch } from './firewalls.ts'
import { fixesWarning, readReport } from './fixes.ts'
import { pullFor, pullRoute } from './foreign.ts'
import { holdersOf } from './holders.ts'
import type { Courier } from './images.ts'
import { factsOfMachines, machineVersions, unlockedMachines } from './machine.ts'
import { proxiesOf } from './proxies.ts'
import type { Route } from './server.ts'
import type { Sites } from './sites.ts'

/** The leader rewrites the head at each step, so a user's change may need several tries. */
const TRIES_MAX = 20
const POLL_MS = 250
/** No event tells of a home's pulls, so a client that follows `preparing` gets its turn to ask this often. */
const PREPARING_WAIT_MS = 5_000
const LISTING_MS_MAX = 20_000
/** The dashboard lists the apps at each change, and a deploy asks at each step. */
const FIREWALLS_AGE_MS_MAX = 10_000

export interface Parts {
  /** Goes before each path. */
  root?: string
  machineId: string
  store: AppStore
  fleet: LocalFleet
  images: Images
  data: AppData
  sites: Sites
  courier: Courier
  ingress: Ingress
  mesh?: Pick<Mesh, 'unreachable'>
  backups?: Backups
  failover?: Failover
  dns?: Dns
  jobs?: Jobs
  autoUpdates?: AutoUpdates
  firewalls?: FirewallWatch
  keys?: Pick<KeyStore, 'get'>
}

/** `appRoutes` returns the API for clients. */
export function appRoutes(parts: Parts): Route[] {
  const { store, fleet, ingress, firewalls } = parts
  const planning = planningOf(parts)
  return [
    pullRoute(parts),
    ...(firewalls ? [firewalls.route] : []),
    route('GET', '/v1/apps', async exchange => exchange.send(await listing(parts))),
    route('GET', '/v1/apps/*', async (exchange, name) => exchange.send(await show(parts, name, exchange))),
    route('POST', '/v1/apps/*/plan', async (exchange, name) => {
      const request = readDeploy(name, await exchange.json())
      await exchange.lines(progress => plan(request, planning(name, progress, exchange.signal)))
    }),
    // An older appd would ignore a new field of the plan's request, and pull. It refuses a new route.
    route('POST', '/v1/apps/*/dry-run', async (exchange, name) => {
      const request = readDeploy(name, await exchange.json())
      await exchange.lines(progress => dryRun(request, planning(name, progress, exchange.signal)))
    }),
    route('POST', '/v1/apps/*/deploy', async (exchange, name) => {
      const request = readDeploy(name, await exchange.json())
      await exchange.lines(async progress => {
        const view = await fleet.look()
        return describe(parts, await deploy(request, planning(name, progress, exchange.signal)), view)
      })
    }),
    route('POST', '/v1/apps/*/redeploy', async (exchange, name) => {
      const request = readRedeploy(await exchange.json())
      await exchange.lines(async progress => {
        const view = await fleet.look()
        const end = await redeploy(name, request, planning(name, progress, exchange.signal))
        return end.kind === 'begun' ? { ...end, app: describe(parts, end.app, view) } : end
      })
    }),
    route('POST', '/v1/apps/*/rollback', async (exchange, name) => {
      const [request, apps] = [await readRollback(exchange), await allApps(store)]
      exchange.send(await change(parts, name, (app, view) => planRollback(app, request, { view, apps }).head))
    }),
    route('POST', '/v1/apps/*/rollback-plan', async (exchange, name) => {
      const [request, app] = [await readRollback(exchange), await existing(parts, name)]
      const [firewalls, apps] = [await firewallsFor(parts, [app]), await allApps(store)]
      exchange.send(planRollback(app, request, { view: await fleet.look(), apps, firewalls }).plan)
    }),
    route('POST', '/v1/apps/*/planned-rollback', async (exchange, name) =>
      exchange.send(await rollBackAsPlanned(parts, name, await readRollback(exchange))),
    ),
    route('POST', '/v1/apps/*/again', async (exchange, name) => {
      const { service } = ((await exchange.json()) ?? {}) as AgainBody
      exchange.send(await change(parts, name, app => headForAgain(app, service)))
    }),
    route('DELETE', '/v1/apps/*', async (exchange, name) => {
      const deletesData = exchange.query.get('data') === 'delete'
      exchange.send(await change(parts, name, (app, view) => headForUndeploy(app, deletesData, view)))
    }),
    route('GET', '/v1/apps/*/export', async (exchange, name) =>
      exportData(parts, await existing(parts, name), exchange),
    ),
    route('GET', '/v1/site/ingress', async exchange => exchange.send(await ingress.state())),
    route('GET', '/v1/site/*/ledger', async (exchange, name) =>
      exchange.send({ hasData: await parts.data.hasData(name) }),
    ),
    route('POST', '/v1/uploads', exchange => upload(parts, exchange)),
  ]
}

function planningOf(parts: Parts) {
  const { store, fleet, images, courier, firewalls } = parts
  return (app: string, progress: (line: string) => void, signal: AbortSignal): Planning => ({
    store,
    apps: () => allApps(store),
    look: () => fleet.look(),
    async pull(name, arch = OWN_ARCH, puller) {
      const facts = await pullFor({ app, name, arch, puller }, parts, progress, signal)
      await parts.autoUpdates?.notePull(store.apps()?.get(app), name, facts)
      return facts
    },
    keep: reference => images.keepForPlan(app, reference),
    now: () => Date.now(),
    secure: reference => courier.secure(reference, progress),
    proxies: () => proxiesOf(parts),
    policy: () => readPolicy(parts.root),
    // Before the first app, the question has to start the other machines' appd.
    ...(firewalls && { firewalls: () => firewalls.poll(0, FACTS_MS_MAX) }),
    holders: name => holdersOf(parts, name),
    contents: paths => parts.sites.contents(app, paths),
    backups: parts.backups,
    dns: parts.dns,
    warning: async () =>
      parts.keys && fixesWarning(await readReport(parts.keys), () => machineVersions(parts)),
    stoppedJobs: async state => (await parts.jobs?.stopped(state)) ?? [],
    machines: () => factsOfMachines(parts),
    unlocked: () => unlockedMachines(parts),
    unreachable: async () => (await parts.mesh?.unreachable()) ?? [],
  })
}

function route(
  method: string,
  path: string,
  answer: (exchange: Exchange, name: string) => Promise<void>,
): Route {
  return { method, path, answer }
}

async function readRollback(exchange: Exchange): Promise<RollbackBody> {
  const request = ((await exchange.json()) ?? {}) as RollbackBody
  if (!Array.isArray(request.abandon ?? [])) throw new Refusal(400, 'the request has an invalid abandon')
  return { ...request, abandon: request.abandon ?? [] }
}

/** The plans are compared, and not the head's index: that rises at each step of the roll-out that is to be reversed. */
async function rollBackAsPlanned(parts: Parts, name: string, request: RollbackBody): Promise<AppBody> {
  const { plan: shown } = request
  if (typeof shown?.revision !== 'number') throw new Refusal(400, 'the request lacks its plan')
  const apps = await allApps(parts.store)
  const firewalls = await firewallsFor(parts, [await existing(parts, name)])
  return await change(parts, name, (app, view) => {
    const { head, plan } = planRollback(
      app,
      { ...request, revision: shown.revision },
      { view, apps, firewalls },
    )
    if (isDeepStrictEqual(plan, shown)) return head
    throw new Refusal(409, `${name} has changed since the plan`, 'run the command again to see the new one')
  })
}

function describe(
  { ingress, firewalls, failover, jobs }: Parts,
  app: AppState,
  view: FleetView,
  lastLine?: LastLine,
): AppBody {
  const state = failover?.describe(app, view)
  return {
    ...statusOf(app, view, lastLine, ingress.view(), firewalls?.view(), jobs?.view()),
    ...(state && { failover: state }),
  }
}

function withImages(app: AppBody, images: AppBody['images'] = []): AppBody {
  return images.length === 0 ? app : { ...app, images }
}

/** `firewallsFor` brings the firewalls up to date for `describe`, if one of these apps has a port. */
async function firewallsFor(
  { firewalls }: Parts,
  apps: readonly AppState[],
  ageMsMax = 0,
): Promise<Firewalls | undefined> {
  const hasPorts = apps.some(({ revisions }) => revisions.values().some(one => publishedOf(one).length > 0))
  return hasPorts ? await firewalls?.poll(ageMsMax) : undefined
}

async function existing({ store }: Parts, name: string): Promise<AppState> {
  const app = isAppName(name) ? await store.read(name) : undefined
  if (app === undefined) throw new Refusal(404, 'there is no such app', 'fleetctl apps lists them')
  return app
}

/** `allApps` returns the apps by name. @throws StoreAway */
export async function allApps(store: AppStore): Promise<AppState[]> {
  // A daemon that its socket has just started has not listed the apps yet.
  for (let waitedMs = 0; store.apps() === undefined; waitedMs += POLL_MS) {
    if (waitedMs > LISTING_MS_MAX) throw new StoreAway('etcd does not answer')
    await pause(POLL_MS)
  }
  return [...store.apps()!.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
}

/** `listing` describes all apps. @throws StoreAway */
export async function listing(parts: Parts): Promise<AppsBody> {
  const { store, fleet } = parts
  await firewallsFor(parts, await allApps(store), FIREWALLS_AGE_MS_MAX)
  await parts.jobs?.readyFor(await allApps(store))
  const [view, apps] = [await fleet.look(), await allApps(store)]
  const [backups, dns] = [parts.backups?.describe(apps), parts.dns?.describe(view)]
  const found = await parts.autoUpdates?.read(apps, view)
  return {
    ...(found?.reportedAt !== undefined && { imagesReportedAt: found.reportedAt }),
    ...(dns && { dns }),
    ...(backups && { backups }),
    apps: apps.map(app => withImages(describe(parts, app, view), found?.imagesOf(app))),
    unreadable: [...store.unreadable()].map(([name, reason]) => ({ name, reason })),
  }
}

/** `show` reads journals and pulls only for a caller that does not wait. They are not part of the tag. */
async function show(parts: Parts, name: string, { query, signal }: Exchange): Promise<AppBody> {
  const { store, fleet, sites, ingress } = parts
  const [app, after] = [await existing(parts, name), query.get('after')]
  await firewallsFor(parts, [app], after === null ? 0 : FIREWALLS_AGE_MS_MAX)
  await parts.jobs?.readyFor([app])
  const view = await fleet.look()
  const asked = new Map<string, Promise<string[]>>()
  const status = describe(parts, app, view)
  if (after === null) {
    describe(parts, app, view, (unit, machineId) => {
      asked.set(
        unit,
        sites.lastLines(unit, machineId, 1).catch(() => []),
      )
      return ''
    })
    const lines = new Map<string, string>()
    for (const [unit, last] of asked) lines.set(unit, (await last)[0] ?? '')
    const images = (await parts.autoUpdates?.read([app], view))?.imagesOf(app)
    const described = withImages(
      describe(parts, app, view, unit => lines.get(unit) ?? ''),
      images,
    )
    const home = app.head.phase === 'preparing' ? (app.head.newHome ?? app.head.home) : undefined
    const pulls = home === undefined ? [] : await sites.pulls(name, home.id)
    return { ...described, ...(pulls.length > 0 && { pulls }), contents: contentsOf(app), tag: status.tag }
  }
  if (status.tag !== after) return status
  const changed = Promise.withResolvers<void>()
  const recheck = (): void => {
    const [now, seen] = [store.apps()?.get(name), fleet.view()]
    if (now === undefined || seen === undefined || describe(parts, now, seen).tag !== after) changed.resolve()
  }
  const subscriptions = [store, fleet, ingress, parts.jobs].map(source => source?.onChange(recheck))
  const timer = setTimeout(changed.resolve, status.phase === 'preparing' ? PREPARING_WAIT_MS : WAIT_MS_MAX)
  signal.addEventListener('abort', () => changed.resolve())
  // The head may have changed while fleet was asked.
  if (store.apps() !== undefined) recheck()
  await changed.promise
  clearTimeout(timer)
  for (const end of subscriptions) end?.()
  return describe(parts, await existing(parts, name), await fleet.look())
}

/** `change` rewrites an app's head, and describes the app. */
export async function change(
  parts: Parts,
  name: string,
  headOf: (app: AppState, view: FleetView) => Head,
): Promise<AppBody> {
  for (let tries = 1; ; tries++) {
    const [app, view] = [await existing(parts, name), await parts.fleet.look()]
    try {
      return describe(parts, await parts.store.write(name, app, headOf(app, view)), view)
    } catch (error) {
      if (!(error instanceof HeadChanged) || tries >= TRIES_MAX) throw error
    }
  }
}
