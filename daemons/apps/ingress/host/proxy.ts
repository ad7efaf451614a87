import { NO_PROXY, type ProxyReport } from '#lib/apps/ingress/records.ts'
import { isWildcard, overlap, type Wants } from '#lib/apps/ingress/wants.ts'
import { describeFailure, UserError } from '#lib/errors.ts'
import {
  configOf,
  type Listener,
  listenersOf,
  type ProxyConfig,
  type ProxyInput,
  socketOf,
  socketsIn,
} from '../config.ts'
import { HAProxy, type ProxyPlace, tryPort } from './haproxy.ts'

interface Choice {
  config: ProxyConfig | undefined
  refused: ProxyReport['refused']
}

/** `LocalProxy` makes this machine's proxy serve as much as it can of what the apps want. */
export class LocalProxy {
  readonly haproxy: HAProxy
  readonly #place: ProxyPlace
  /** The verdict on the last input, since HAProxy takes a while for each check. */
  #last: { key: string; choice: Choice } | undefined

  constructor(place: ProxyPlace) {
    this.#place = place
    this.haproxy = new HAProxy(place)
  }

  /** Reloads the proxy only if its configuration differs. A failure is part of the report. */
  async serve(
    wants: Wants,
    certificates: ReadonlyMap<string, string>,
    thumbprint: string,
    isDrained = false,
  ): Promise<ProxyReport> {
    const isInstalled = await this.haproxy.isInstalled()
    const report: ProxyReport = {
      ...NO_PROXY,
      isInstalled,
      unbound: [],
      knowsChoices: true,
      knowsRules: true,
    }
    try {
      // The extension's files vanish for a moment while another is installed. A proxy that ran on without its
      // configuration would look like another program that holds the ports.
      if (!isInstalled && (await this.haproxy.running()) !== undefined) return report
      const wanted = report.isInstalled ? listenersOf(wants, this.#place) : []
      const running = wanted.length === 0 ? undefined : await this.haproxy.running()
      const listeners = await this.#free(wanted, running ?? '', report)
      const all = { routes: wants.routes, listeners, certificates, thumbprint, isDrained }
      const { config, refused } = await this.#choose(all)
      report.refused = refused
      if (config === undefined) await this.haproxy.remove()
      else if (config.text !== running) await this.haproxy.load(config, running)
      return report.isInstalled ? { ...report, thumbprint } : report
    } catch (error) {
      const failure = describeFailure(error)
      if (failure === undefined) throw error
      return { ...report, failure }
    }
  }

  async #free(wanted: readonly Listener[], running: string, { unbound }: ProxyReport): Promise<Listener[]> {
    const [own, free] = [socketsIn(running), [] as Listener[]]
    for (const listener of wanted) {
      const { address, port } = listener
      const socket = socketOf(listener, this.#place)
      const isOwn = own.get(socket)?.some(other => overlap(other, address))
      const why = isOwn ? 'free' : await tryPort(address, socket)
      if (why === 'free') free.push(listener)
      // A machine without IPv6 is not a problem.
      else if (why === 'held' || !isWildcard(address)) unbound.push({ address, port, why })
    }
    return free
  }

  /** One app must not take the others down, so after a refusal each is checked alone. */
  async #choose(all: ProxyInput): Promise<Choice> {
    const key = JSON.stringify([all, [...all.certificates]])
    if (this.#last?.key === key) return this.#last.choice
    const refused: Choice['refused'] = []
    let config = await this.#checked(all)
    if (typeof config === 'string') {
      for (const app of appsOf(all)) {
        const why = await this.#checked(only(all, one => one === app))
        if (typeof why === 'string') refused.push({ app, why })
      }
      config = await this.#checked(only(all, app => !refused.some(one => one.app === app)))
    }
    if (typeof config === 'string') throw new UserError(config)
    this.#last = { key, choice: { config, refused } }
    return this.#last.choice
  }

  /** Returns the configuration, why it is refused, or undefined if there is nothing to serve. */
  async #checked(input: ProxyInput): Promise<ProxyConfig | string | undefined> {
    if (input.listeners.length === 0) return undefined
    let config: ProxyConfig
    try {
      config = configOf(input, this.#place)
    } catch (error) {
      if (error instanceof UserError) return error.message
      throw error
    }
    return (await this.haproxy.check(config)) || config
  }
}

function appsOf({ routes, listeners }: ProxyInput): Set<string> {
  return new Set([
    ...routes.map(({ app }) => app),
    ...listeners.flatMap(({ to }) => (to === 'web' ? [] : to.app)),
  ])
}

function only(input: ProxyInput, isKept: (app: string) => boolean): ProxyInput {
  const routes = input.routes.filter(({ app }) => isKept(app))
  const hosts = new Set(routes.map(({ host }) => host))
  return {
    ...input,
    routes,
    leftOut: input.routes.map(({ host }) => host).filter(host => !hosts.has(host)),
    listeners: input.listeners.filter(({ to }) => (to === 'web' ? routes.length > 0 : isKept(to.app))),
    certificates: new Map([...input.certificates].filter(([host]) => hosts.has(host))),
  }
}
