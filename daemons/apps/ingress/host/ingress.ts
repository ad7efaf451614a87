import { type Absence, heldServices, withHolds } from '#lib/apps/drain/holds.ts'
import type { ProxyBody } from '#lib/apps/drain/shapes.ts'
import { marksOf, withMaintenance } from '#lib/apps/ingress/maintenance.ts'
import {
  decodeRecord,
  encodeRecord,
  type IngressView,
  markOf,
  NO_PROXY,
  type ProxyReport,
} from '#lib/apps/ingress/records.ts'
import { type Wants, wantsOf } from '#lib/apps/ingress/wants.ts'
import type { AppState } from '#lib/apps/rollout/view.ts'
import { describeFailure } from '#lib/errors.ts'
import { storeSentence } from '#lib/etcd/errors.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import { isDrained } from '#lib/fleet/drain.ts'
import type { Clock } from '#lib/time/clock.ts'
import { Wakeup } from '#lib/time/wakeup.ts'
import { openAbsences } from '../../restart/absences.ts'
import { KeyFolder } from '../../store/folder.ts'
import type { AppStore } from '../../store/store.ts'
import type { Dns, Fleet } from '../../world.ts'
import { Certificates } from '../certificates.ts'
import type { Request } from '../renewal.ts'
import type { ProxyPlace } from './haproxy.ts'
import { LocalProxy } from './proxy.ts'
import { askAuthority } from './uacme.ts'

const REPORTS_KEY = '/_orlop/ingress'
/** The report of a machine that is gone for good expires. */
const REPORT_SECONDS = 24 * 3600
/** An order waits this long for the other proxies to answer challenges, since DNS may name any of them. */
const PROXIES_MS_MAX = 120_000

export interface IngressOptions {
  root: string
  machineId: string
  store: Pick<AppStore, 'apps' | 'unreadable' | 'onChange'>
  keys: KeyStore
  fleet: Pick<Fleet, 'view'> & Partial<Pick<Fleet, 'onChange'>>
  clock: Clock
  place: ProxyPlace
  dns?: Pick<Dns, 'readiness' | 'prove'>
  /** How often held ports, the proxy and the certificates' times are checked. */
  lookMs: number
  log(line: string): void
}

/** `Ingress` keeps this machine's proxy in line with the apps. While etcd is away, the proxy stays as it is. */
export class Ingress {
  readonly proxy: LocalProxy
  readonly absences: KeyFolder<Absence>
  readonly #options: IngressOptions
  readonly #reports: KeyFolder<ProxyReport>
  readonly #certificates: Certificates
  readonly #wakeups = [new Wakeup(), new Wakeup()] as const
  readonly #listeners = new Set<() => void>()
  /** An app that has become unreadable keeps its ports and routes. */
  #apps = new Map<string, AppState>()
  #report = NO_PROXY
  #reportedAt = Number.NEGATIVE_INFINITY
  #waitsSince: number | undefined
  #state: Omit<ProxyBody, 'isInstalled'> = { state: 'unknown' }
  /** As fleet last showed it. A restart often costs etcd its leader, and holds must outlast that. */
  #around = { held: [] as string[], isDrained: false }
  /** The machine is about to restart, so the proxy must not be started again. */
  #isStopped = false
  #serving: Promise<unknown> = Promise.resolve()

  constructor(options: IngressOptions) {
    const { keys, clock, log, place, root, dns } = options
    const onChange = (): void => {
      for (const wakeup of this.#wakeups) wakeup.request()
      for (const listener of [...this.#listeners]) listener()
    }
    this.#options = options
    this.proxy = new LocalProxy(place)
    this.#reports = new KeyFolder(REPORTS_KEY, {
      keys,
      clock,
      onChange,
      decode: text => decodeRecord(text, NO_PROXY),
    })
    this.absences = openAbsences(keys, clock, () => this.#poll())
    const ask = (request: Request) => askAuthority(request, `${root}/run/acme`, place, dns)
    const readiness = dns?.readiness
    this.#certificates = new Certificates({ keys, clock, log, onChange, ask, readiness, now: Date.now })
  }

  view(): IngressView {
    return { reports: this.#reports.values, orders: this.#certificates.orders }
  }

  /** Says whether this machine's proxy serves all that the apps want. */
  async state(): Promise<ProxyBody> {
    return {
      isInstalled: await this.proxy.haproxy.isInstalled(),
      ...this.#state,
      knowsRules: true,
      knowsDns: true,
    }
  }

  /** Stops the proxy until `resume`. It returns when the requests are finished. */
  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#serving.catch(() => {})
    await this.proxy.haproxy.stop()
  }

  resume(): void {
    this.#isStopped = false
    this.#wakeups[0].request()
  }

  /** Returns a function that ends the subscription. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  async run(signal: AbortSignal): Promise<void> {
    const [serving, renewing] = this.#wakeups
    const end = this.#options.store.onChange(() => serving.request())
    const leave = this.#options.fleet.onChange?.(() => this.#poll())
    await Promise.all([
      this.absences.run(signal),
      this.#reports.run(signal),
      this.#certificates.folder.run(signal),
      this.#repeat(serving, () => (this.#serving = this.#serve()), signal),
      // An order may take minutes, and must not hold up a new route.
      this.#repeat(renewing, () => this.#renew(signal), signal),
    ])
    end()
    leave?.()
  }

  #poll(): void {
    const { machineId, store, fleet } = this.#options
    const [apps, view] = [store.apps(), fleet.view()]
    if (apps === undefined || view === undefined) return
    const [own, ...others] = [view.machines.get(machineId), ...view.machines.values()]
    const around = {
      held: heldServices(this.absences.values, [...apps.values()], view),
      // A load balancer must be left with a machine to use.
      isDrained:
        own !== undefined &&
        isDrained(own) &&
        others.some(one => !isDrained(one) && this.#reports.values.get(one.id)?.isInstalled),
    }
    if (JSON.stringify(around) !== JSON.stringify(this.#around)) this.#wakeups[0].request()
    this.#around = around
  }

  async #repeat(wakeup: Wakeup, work: () => Promise<void>, signal: AbortSignal): Promise<void> {
    const { clock, lookMs, log } = this.#options
    for (let trouble = ''; !signal.aborted; await wakeup.wait(clock, lookMs, signal)) {
      const line = await work().then(
        () => '',
        error => describeFailure(error) ?? storeSentence(error) ?? String(error?.stack ?? error),
      )
      if (line !== '' && line !== trouble && !signal.aborted) log(`ingress: ${line}`)
      trouble = line
    }
  }

  #wants(): Wants | undefined {
    const { store } = this.#options
    const apps = store.apps()
    if (apps === undefined || !this.#certificates.folder.isFresh) return undefined
    this.#apps = new Map([...[...this.#apps].filter(([name]) => store.unreadable().has(name)), ...apps])
    return withMaintenance(wantsOf(this.#apps.values()), this.#apps)
  }

  async #serve(): Promise<void> {
    const { machineId, clock, log } = this.#options
    const wants = this.#wants()
    if (wants === undefined || this.#isStopped) return
    this.#poll()
    const { orders, account } = this.#certificates
    const pems = [...wants.hosts].flatMap(([host, source]) => {
      const pem = 'pem' in source ? source.pem : orders.get(host)?.pem
      return pem ? [[host, pem] as const] : []
    })
    // Without a need of its own the proxy leaves challenges to the apps.
    const hasAuthority = wants.hosts.values().some(source => 'url' in source)
    const thumbprint = (hasAuthority && account?.thumbprint) || ''
    const { held, isDrained } = this.#around
    const served = await this.proxy.serve(withHolds(wants, held), new Map(pems), thumbprint, isDrained)
    // A proxy that has refused a configuration goes on with the last.
    const report = {
      ...served,
      maintenance: served.failure ? (this.#report.maintenance ?? {}) : marksOf(wants),
      certificates: served.failure
        ? (this.#report.certificates ?? {})
        : Object.fromEntries(pems.map(([host, pem]) => [host, markOf(pem)])),
    }
    this.#state = stateOf(wants, report)
    if (report.failure !== '' && report.failure !== this.#report.failure) log(`ingress: ${report.failure}`)
    this.#report = report
    if (wants.ports.length + wants.routes.length === 0) return
    if (hasAuthority && report.isInstalled) await this.#certificates.makeAccount()
    const said = this.#reports.values.get(machineId)
    const isOld = clock.now() - this.#reportedAt > (REPORT_SECONDS * 1000) / 2
    if (said !== undefined && encodeRecord(said) === encodeRecord(report) && !isOld) return
    await this.#reports.write(machineId, encodeRecord(report), { ttlSeconds: REPORT_SECONDS })
    this.#reportedAt = clock.now()
  }

  async #renew(signal: AbortSignal): Promise<void> {
    const { fleet, clock } = this.#options
    const { thumbprint } = this.#report
    const machines = fleet.view()?.machines
    if (thumbprint === '' || machines === undefined) return
    const isReady = machines.keys().every(id => {
      const report = this.#reports.values.get(id)
      return report?.isInstalled === false || report?.thumbprint === thumbprint
    })
    this.#waitsSince = isReady ? undefined : (this.#waitsSince ?? clock.now())
    if (this.#waitsSince !== undefined && clock.now() - this.#waitsSince < PROXIES_MS_MAX) return
    await this.#certificates.renew(() => this.#wants()?.hosts ?? new Map(), signal)
  }
}

function stateOf(
  { ports, routes }: Wants,
  { isInstalled, failure, refused }: ProxyReport,
): Omit<ProxyBody, 'isInstalled'> {
  if (ports.length + routes.length === 0) return { state: 'unneeded' }
  const refusal = refused[0] && `HAProxy refuses ${refused[0].app}: ${refused[0].why}`
  const why = isInstalled ? failure || refusal : 'the extension ingress is not active'
  return why ? { state: 'fails', why } : { state: 'serves' }
}
