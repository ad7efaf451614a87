import { containerName, type Instance, instanceOf, unitName } from '#lib/apps/names.ts'
import { badAnswerLine, type ContainerReport } from '#lib/apps/reports.ts'
import type { Route, Service } from '#lib/apps/revision.ts'
import { type AppState, containerOf, type FleetView, reportsOf, stateOf } from '#lib/apps/rollout/view.ts'
import { badAnswerOf, patienceFor, routesToPass } from '#lib/apps/status/answers.ts'
import type { Clock } from '#lib/time/clock.ts'
import type { ContainerDetails } from '../../docker/shapes.ts'
import { askInstance } from '../../ingress/host/ask.ts'
import type { AppStore } from '../../store/store.ts'
import type { Mesh } from './mesh.ts'
import type { Monitor } from './monitor.ts'

/** The first request may have to fill caches, or compile the program. */
const ANSWER_MS_MAX = 30_000
/** After a bad answer, the app gets no more than one request in this time. */
const PAUSE_MS = 1_000
const STORE_MS_MAX = 2_000

export interface AnswersOptions {
  store: Pick<AppStore, 'read' | 'apps'>
  mesh: Pick<Mesh, 'set'>
  monitor?: Partial<Pick<Monitor, 'setBadAnswer'>>
  view?(): FleetView | undefined
  clock: Clock
  instance: Instance
  service: Service
  progress(line: string): void
}

/** `Answers` holds a new version back while it answers badly where the old one did not. The leader fails the roll-out. */
export class Answers {
  readonly #options: AnswersOptions
  /** It stays as it is while etcd is away. */
  #app: AppState | undefined
  #routes: Route[] = []
  #askAt = 0
  /** By the patience that a kind of answer gets, when the first of that kind came. */
  readonly #firstAt = new Map<number, number>()
  #told = ''

  constructor(options: AnswersOptions) {
    this.#options = options
  }

  /** Tells whether the container may get visitors. Its port is open. */
  async pass({ HostConfig: { NetworkMode: mode }, NetworkSettings }: ContainerDetails): Promise<boolean> {
    const { clock, instance, service, monitor, mesh, progress } = this.#options
    if (clock.now() < this.#askAt) return false
    const address = mode === 'host' ? '127.0.0.1' : NetworkSettings.Networks?.[mode]?.IPAddress
    if (!address || service.readyPorts.length === 0) return true
    const routes = await this.#currentRoutes()
    const answers = await Promise.all(routes.map(route => askInstance(address, route, ANSWER_MS_MAX)))
    const patienceMs = Math.min(...answers.filter(({ kind }) => kind !== 'good').map(patienceFor))
    const worst = answers.findIndex(answer => answer.kind !== 'good' && patienceFor(answer) === patienceMs)
    if (worst === -1) return true
    const bad = badAnswerOf(routes[worst]!, answers[worst]!, service)!
    // The name of a service without a healthy instance leads to those that start, so visitors would see the error.
    if (this.#told === '') await mesh.set('drain', containerName(instance), false)
    if (bad.text !== this.#told) progress(badAnswerLine(bad))
    this.#told = bad.text
    this.#askAt = clock.now() + PAUSE_MS
    monitor?.setBadAnswer?.(unitName(instance), { ...bad, ...this.#failure(patienceMs) })
    return false
  }

  async #currentRoutes(): Promise<Route[]> {
    const { store, clock, instance } = this.#options
    const apps = store.apps()
    if (apps !== undefined) this.#app = apps.get(instance.app)
    // A daemon that has just started has not listed the apps. Without etcd, the container starts unjudged.
    else if (this.#app === undefined) {
      const done = new AbortController()
      const late = clock.sleep(STORE_MS_MAX, done.signal).then(() => undefined)
      this.#app = await Promise.race([store.read(instance.app).catch(() => undefined), late])
      done.abort()
    }
    const { services = [] } = this.#app?.revisions.get(this.#app.head.target) ?? {}
    // A version that is being rolled back must not get visitors in the moment before it is stopped.
    if (services.some(({ name, since }) => name === instance.service && since === instance.since))
      this.#routes = routesToPass(this.#app!, instance)
    return this.#routes
  }

  #failure(patienceMs: number): Pick<NonNullable<ContainerReport['badAnswer']>, 'failedAfterMs'> {
    const now = this.#options.clock.now()
    if (this.#mayWaitForOther()) this.#firstAt.clear()
    if (!this.#firstAt.has(patienceMs)) this.#firstAt.set(patienceMs, now)
    return now - this.#firstAt.get(patienceMs)! >= patienceMs ? { failedAfterMs: patienceMs } : {}
  }

  /** Many programs answer with errors until their database does, and not every file says so by `depends_on`. */
  #mayWaitForOther(): boolean {
    const { instance, view: viewOf } = this.#options
    const view = viewOf?.()
    if (view === undefined) return false
    return view.units.keys().some(unit => {
      const other = instanceOf(unit)
      if (other?.app !== instance.app || other.service === instance.service) return false
      // Two services that both answer badly must not excuse each other.
      const isHeld = reportsOf(view, unit).some(on => containerOf(view, unit, on?.machineID)?.badAnswer)
      return this.#app?.head.touched.includes(other.service) && stateOf(view, unit) === 'starting' && !isHeld
    })
  }
}
