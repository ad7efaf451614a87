import type { HealthBody, MachineFacts, MachinesBody } from '#lib/apps/machines.ts'
import { APPS_UNIT } from '#lib/apps/names.ts'
import type { AppsBody } from '#lib/apps/shapes.ts'
import { allWithTraffic } from '#lib/apps/traffic/routes.ts'
import { TRAFFIC_PATH, type TrafficBody } from '#lib/apps/traffic/shapes.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { Wakeup } from '#lib/time/wakeup.ts'
import { ApiFailure } from '../../drivers/api.ts'
import { type Away, goneAfter, type Seen } from '../seen.ts'
import { type Link, reasonOf, StatusError } from './link.ts'

/** No event says that fleet has lost etcd, or that an app's head has changed. */
const PROBE_MS = 2_000
/** Units are read after an event, and this often in case one was missed. */
const LISTING_MS = 60_000
/** A roll-out has many events, and one reading serves them all. */
const PAUSE_MS_MIN = 250
/** After this long without an answer the page stops saying that all is well. */
const SILENCE_MS_MAX = 10_000
const RETRY_MS_MIN = 1_000
const RETRY_MS_MAX = 15_000
/** ssh prints a line for each connection that it cannot forward, so a cluster without appd is asked rarely. */
const NO_APPD_MS = 300_000
/** One failure may be a restart of appd. */
const MISSES_MAX = 1
const FACTS_MS = 10_000
const FACTS_AT_ONCE_MAX = 32
const NOT_FOUND = 404

/** `Watch` keeps `seen` current, and connects again when the link fails. */
export class Watch {
  readonly seen: Seen
  /** It is called after each reading. */
  onChange: () => void = () => {}
  /** Facts start appd on every machine, so they are asked only while a page is open. */
  isShown = false
  link: Link | undefined
  readonly #appsWakeup = new Wakeup()
  /** When each machine was asked last; infinite while its answer is awaited. */
  readonly #askedAt = new Map<string, number>()
  readonly #misses = new Map<string, { count: number; since: number }>()
  #answeredAt = Date.now()
  /** Infinite while its answer is awaited. */
  #healthAskedAt = 0
  /** Likewise. */
  #trafficAskedAt = 0
  #traffic: TrafficBody | undefined

  constructor(seen: Seen) {
    this.seen = seen
  }

  /** Runs until the signal aborts. The first link is the caller's, since its failure ends the command. */
  async run(first: Link, open: () => Promise<Link>, signal: AbortSignal): Promise<void> {
    signal.addEventListener('abort', () => this.link?.close())
    let retryMs = RETRY_MS_MIN
    for (let isFirst = true; !signal.aborted; isFirst = false) {
      const answeredAt = this.#answeredAt
      try {
        this.link = isFirst ? first : await open()
        if (!signal.aborted) await this.#followFleet(this.link)
      } catch (error) {
        this.#lose(`no connection to ${this.seen.place}`, `${reasonOf(error)}; trying again`)
      }
      this.link?.close()
      this.link = undefined
      retryMs = this.#answeredAt > answeredAt ? RETRY_MS_MIN : Math.min(2 * retryMs, RETRY_MS_MAX)
      await clock.sleep(retryMs, signal)
    }
  }

  /** An event only says that it is time to read again. @throws when the link has failed */
  async #followFleet(link: Link): Promise<void> {
    const wakeup = new Wakeup()
    let [listedAt, isHearing, hasApps] = [0, false, false]
    const changed = (): void => {
      listedAt = 0
      wakeup.request()
    }
    const hear = async (): Promise<void> => {
      isHearing = true
      const events = await link.fleet.events().catch(() => undefined)
      void (async () => {
        // Without events, each probe reads everything.
        if (events !== undefined) for await (const _ of events) changed()
      })()
        .catch(() => {})
        .finally(() => {
          isHearing = false
          if (events !== undefined) changed()
        })
    }
    while (!link.signal.aborted) {
      const began = clock.now()
      const late = () => this.#lose(`no answer from ${this.seen.place}`, 'it is slow, or the network is down')
      const timer = setTimeout(late, SILENCE_MS_MAX)
      try {
        const isDue = !isHearing || this.seen.away !== undefined || began - listedAt > LISTING_MS
        if (isDue) listedAt = began
        if (!isHearing) await hear()
        await this.#readFleet(link, isDue)
        if (!hasApps) void this.#followApps(link)
        hasApps = true
      } catch (error) {
        if (!(error instanceof ApiFailure)) throw error
        this.#lose(error.status === 503 ? 'etcd is unreachable' : 'fleet cannot be read', reasonOf(error))
      } finally {
        clearTimeout(timer)
      }
      // A large cluster or a slow link gets a longer pause.
      await clock.sleep(Math.min(PROBE_MS, Math.max(PAUSE_MS_MIN, clock.now() - began)), link.signal)
      await wakeup.wait(clock, PROBE_MS, link.signal)
    }
  }

  async #readFleet({ fleet }: Link, isDue: boolean): Promise<void> {
    const { seen } = this
    const machines = await fleet.machines()
    if (isDue || JSON.stringify(machines) !== JSON.stringify(seen.machines)) {
      const [units, states] = await Promise.all([fleet.units(), fleet.states()])
      Object.assign(seen, { gone: goneAfter(seen, machines, Date.now()), machines, units, states })
      this.#appsWakeup.request()
    }
    this.#answeredAt = Date.now()
    seen.away = undefined
    this.onChange()
  }

  #lose(what: string, why: string): void {
    this.seen.away = { what, why, since: this.#answeredAt }
    this.onChange()
  }

  async #followApps(link: Link): Promise<void> {
    const { seen } = this
    let quietUntil = 0
    while (!link.signal.aborted) {
      const needsAppd = seen.listing !== undefined || seen.units.some(({ name }) => name === APPS_UNIT)
      if (seen.away === undefined && (needsAppd || clock.now() >= quietUntil))
        try {
          await this.#readApps(link)
        } catch (error) {
          if (link.signal.aborted) return
          // While fleet is away too, the page keeps the apps as they were.
          const away = seen.away === undefined && this.#miss('', error, seen.apps === undefined)
          if (away) Object.assign(seen, { apps: undefined, appdAway: away })
          if (away && !(error instanceof StatusError)) quietUntil = clock.now() + NO_APPD_MS
        }
      this.onChange()
      await clock.sleep(PAUSE_MS_MIN, link.signal)
      await this.#appsWakeup.wait(clock, PROBE_MS, link.signal)
    }
  }

  async #readApps(link: Link): Promise<void> {
    const { seen } = this
    const [apps, listing] = await Promise.all([
      link.askAppd<AppsBody>('/v1/apps'),
      link.askAppd<MachinesBody>('/v1/machines').catch(unlessOlder),
    ])
    const gone = seen.gone.flatMap(({ id }) =>
      seen.listing?.names[id] ? [[id, seen.listing.names[id]]] : [],
    )
    const names = { ...Object.fromEntries(gone), ...listing?.names }
    seen.apps = allWithTraffic(apps, this.#traffic)
    Object.assign(seen, { appdAway: undefined, listing: listing && { ...listing, names } })
    this.#misses.delete('')
    for (const id of this.#askedAt.keys())
      if (!seen.machines.some(machine => machine.id === id))
        for (const map of [this.#askedAt, this.#misses, seen.facts]) map.delete(id)
    if (!this.isShown || listing === undefined) return
    if (clock.now() - this.#healthAskedAt >= FACTS_MS) void this.#readHealth(link)
    if (clock.now() - this.#trafficAskedAt >= FACTS_MS) void this.#readTraffic(link)
    const pending = [...this.#askedAt.values()].filter(at => at === Number.POSITIVE_INFINITY).length
    const due = seen.machines
      .map(({ id }) => ({ id, at: this.#askedAt.get(id) ?? 0 }))
      .filter(({ at }) => clock.now() - at >= FACTS_MS)
      .sort((a, b) => a.at - b.at)
    // Nothing waits for these, so a silent machine holds up nothing.
    for (const { id } of due.slice(0, Math.max(0, FACTS_AT_ONCE_MAX - pending)))
      void this.#readFacts(link, id)
  }

  async #readHealth(link: Link): Promise<void> {
    this.#healthAskedAt = Number.POSITIVE_INFINITY
    this.seen.health = await this.#readOptional<HealthBody>(link, '/v1/health', "the cluster's health")
    this.#healthAskedAt = clock.now()
    this.onChange()
  }

  async #readTraffic(link: Link): Promise<void> {
    this.#trafficAskedAt = Number.POSITIVE_INFINITY
    this.#traffic = await this.#readOptional<TrafficBody>(link, TRAFFIC_PATH, "the routes' requests")
    this.#trafficAskedAt = clock.now()
    this.seen.apps &&= allWithTraffic(this.seen.apps, this.#traffic)
    this.onChange()
  }

  /** Returns an answer that the page can do without. A failure gets a note, unless an older appd lacks the route. */
  async #readOptional<T>(link: Link, path: string, what: string): Promise<T | undefined> {
    const { seen } = this
    try {
      const answer = await link.askAppd<T>(path).catch(unlessOlder)
      seen.unread?.delete(what)
      return answer
    } catch (error) {
      if (!link.signal.aborted) seen.unread = (seen.unread ?? new Map()).set(what, reasonOf(error))
      return undefined
    }
  }

  async #readFacts(link: Link, id: string): Promise<void> {
    const { facts } = this.seen
    this.#askedAt.set(id, Number.POSITIVE_INFINITY)
    try {
      facts.set(id, { facts: await link.askAppd<MachineFacts>(`/v1/machines/${id}`).catch(unlessOlder) })
      this.#misses.delete(id)
    } catch (error) {
      const away = !link.signal.aborted && this.seen.away === undefined && this.#miss(id, error, false)
      if (away) facts.set(id, { away })
    }
    // After a first miss it is asked again at once.
    this.#askedAt.set(id, this.#misses.get(id)?.count === MISSES_MAX ? 0 : clock.now())
    this.onChange()
  }

  /** Counts a failure of a machine's appd, or with `''` of the one that we talk to. It says when that is enough. */
  #miss(id: string, error: unknown, isEnough: boolean): Away | undefined {
    const { count, since } = this.#misses.get(id) ?? { count: 0, since: Date.now() }
    this.#misses.set(id, { count: count + 1, since })
    return isEnough || count >= MISSES_MAX ? { why: reasonOf(error), since } : undefined
  }

  /** Asks appd now, for a page that has just opened. */
  hurry(): void {
    this.#appsWakeup.request()
  }
}

/** An appd of an older release has no routes about machines, health or traffic. */
function unlessOlder(error: unknown): undefined {
  if (error instanceof StatusError && error.status === NOT_FOUND) return undefined
  throw error
}
