// The routes of #lib/apps/traffic/shapes.ts. Each machine keeps its own hour in memory, so nothing is written to etcd.

import { json } from 'node:stream/consumers'
import { allRoutes } from '#lib/apps/ingress/rules.ts'
import type { Revision } from '#lib/apps/revision.ts'
import { statusOf } from '#lib/apps/status/status.ts'
import { counterOf, routeTraffic } from '#lib/apps/traffic/routes.ts'
import { type SiteTraffic, TRAFFIC_PATH, type TrafficBody } from '#lib/apps/traffic/shapes.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { explainsErrors } from '#lib/troubles/routes.ts'
import type { LocalFleet } from '../../fleet/host/fleet.ts'
import { Counters } from '../../ingress/counters.ts'
import type { HAProxy } from '../../ingress/host/haproxy.ts'
import type { AppStore } from '../../store/store.ts'
import { Refusal } from '../refusal.ts'
import { allApps } from './apps.ts'
import { open } from './call.ts'
import type { Route } from './server.ts'
import type { Sites } from './sites.ts'

const SITE_PATH = '/v1/site/traffic'
const READINGS_PER_MINUTE = 4
/** A machine that has just died must not hold up `fleetctl apps`. */
const ANSWER_MS_MAX = 3_000
/** A proxy that is slow to answer holds up neither a question nor its own reload for longer. */
const READING_MS_MAX = 1_000

interface Options {
  machineId: string
  store: AppStore
  fleet: Pick<LocalFleet, 'view' | 'look'>
  sites: Pick<Sites, 'peer'>
  haproxy: HAProxy
  /** 60,000, except in tests. */
  minuteMs: number
}

/** `Traffic` reads the counters of this machine's proxy, and adds up those of all machines. */
export class Traffic {
  readonly #options: Options
  readonly #counters = new Counters()
  #reading: Promise<void> | undefined

  constructor(options: Options) {
    this.#options = options
    // An idle process exits at a reload, and takes its counters along.
    options.haproxy.beforeReload = () => this.#read()
  }

  get routes(): Route[] {
    return [
      { method: 'GET', path: TRAFFIC_PATH, answer: async exchange => exchange.send(await this.poll()) },
      { method: 'GET', path: SITE_PATH, answer: async exchange => exchange.send(await this.#own()) },
    ]
  }

  async run(signal: AbortSignal): Promise<void> {
    const pauseMs = this.#options.minuteMs / READINGS_PER_MINUTE
    for (; !signal.aborted; await clock.sleep(pauseMs, signal)) await this.#read()
  }

  /** Asks all machines, if any app has a route. @throws StoreAway */
  async poll(): Promise<TrafficBody> {
    const { store, fleet } = this.#options
    const routed = (await allApps(store)).flatMap(({ head, revisions }): Revision[] => {
      const revision = head.phase === 'removed' ? undefined : revisions.get(head.target)
      return revision && allRoutes(revision).length > 0 ? [revision] : []
    })
    if (routed.length === 0) return { apps: {} }
    const machines = [...(await fleet.look()).machines.values()]
    const answers = await Promise.all(machines.map(({ id }) => this.#ask(id)))
    const sites = answers.filter(answer => typeof answer !== 'string')
    const [silent = [], older = []] = ['silent', 'older'].map(kind =>
      machines.flatMap(({ name }, at) => (answers[at] === kind ? name : [])).sort(),
    )
    const missing = { ...(silent.length > 0 && { silent }), ...(older.length > 0 && { older }) }
    const apps = routed.map(one => [one.app, { routes: routeTraffic(one.app, one, sites), ...missing }])
    return { apps: Object.fromEntries(apps) }
  }

  async #ask(id: string): Promise<SiteTraffic | 'silent' | 'older'> {
    const { machineId, sites } = this.#options
    if (id === machineId) return await this.#own()
    try {
      const peer = { ...sites.peer(id), signal: AbortSignal.timeout(ANSWER_MS_MAX) }
      return (await json(await open(peer, 'GET', SITE_PATH))) as SiteTraffic
    } catch (error) {
      return error instanceof Refusal && error.status === 404 ? 'older' : 'silent'
    }
  }

  async #own(): Promise<SiteTraffic> {
    await this.#read()
    return this.#counters.hour(this.#minute())
  }

  /** Callers share a reading, since one that overtook another would look like a restart of the proxy. */
  async #read(): Promise<void> {
    this.#reading ??= this.#options.haproxy
      .stats()
      .then(
        stats => this.#counters.add(stats, this.#minute(), counter => this.#explains(counter)),
        // The next reading has these requests too, and `Ingress` reports a proxy that stays silent.
        () => {},
      )
      .finally(() => (this.#reading = undefined))
    const waited = new AbortController()
    await Promise.race([this.#reading, clock.sleep(READING_MS_MAX, waited.signal)])
    waited.abort()
  }

  #explains(counter: string): boolean {
    const { store, fleet } = this.#options
    const [app, view] = [store.apps()?.get(counter.split(/[:.]/)[1]!), fleet.view()]
    if (app === undefined || view === undefined) return false
    const body = statusOf(app, view)
    const route = allRoutes(body).find(one => counterOf(app.name, one) === counter)
    return app.head.maintenance !== undefined || (route !== undefined && explainsErrors(body, route.service))
  }

  /** The time of day gives all machines the same minutes. */
  #minute(): number {
    return Math.floor(Date.now() / this.#options.minuteMs)
  }
}
