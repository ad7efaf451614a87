import { setTimeout as pause } from 'node:timers/promises'
import { APPS_UNIT, homeUnit, instanceOf, isAppName } from '#lib/apps/names.ts'
import { UserError } from '#lib/errors.ts'
import { type EventBody, type LookBody, type UnitStateBody, wholeUnit } from '#lib/fleet/shapes.ts'
import { parseUnit } from '#lib/fleet/unit/file.ts'
import { StoreAway } from '../../store/store.ts'
import type { Fleet, FleetView } from '../../world.ts'
import { FleetApi } from './api.ts'

/** No event says that fleet has lost etcd, or has read its registry again. */
const PROBE_MS = 5_000
const PROBES_PER_LISTING = 6
const RETRY_MS = 1_000
/** The copy is kept for so long after a request, because the next one usually follows. */
const LINGER_MS = 60_000
const LISTINGS_MAX = 3
const BULK_NAMES_MAX = 1024

export interface FleetOptions {
  socketPath: string
  /** Returns host names by machine ID, as far as they are known. */
  hostNames(): Promise<Readonly<Record<string, string>>>
  lastLines: Fleet['lastLines']
  /** Its owner keeps it fresh, and calls `changed`. */
  containers?: FleetView['containers']
  /** Likewise. */
  unreachable?: FleetView['unreachable']
  log(line: string): void
}

/**
 * `LocalFleet` keeps a copy of the apps' units, from this machine's fleetd. It does so only while somebody listens,
 * because a follower makes fleetd watch the states of the whole cluster. An event only says which unit to read again.
 */
export class LocalFleet implements Fleet {
  readonly lastLines: Fleet['lastLines']
  readonly #options: FleetOptions
  readonly #api: FleetApi
  readonly #listeners = new Set<() => void>()
  readonly #dirty = new Set<string>()
  #following: AbortController | undefined
  /** The connection for which the copy is kept. */
  #stream: AbortController | undefined
  #view: FleetView | undefined
  #stale: 'all' | 'machines' | undefined
  #removals = 0
  #trouble: string | undefined
  #reading: Promise<void> = Promise.resolve()
  #isQueued = false
  #linger: NodeJS.Timeout | undefined

  constructor(options: FleetOptions) {
    this.#options = options
    this.#api = new FleetApi(options.socketPath)
    this.lastLines = options.lastLines
  }

  view(): FleetView | undefined {
    return this.#view
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener)
    if (this.#following === undefined) {
      this.#following = new AbortController()
      void this.#follow(this.#following.signal)
    }
    return () => {
      this.#listeners.delete(listener)
      if (this.#listeners.size === 0) this.#leave()
    }
  }

  /** Returns the view to a caller that does not listen. @throws StoreAway, after which a client asks again */
  async look(): Promise<FleetView> {
    if (this.#linger === undefined) {
      const leave = this.onChange(() => {})
      this.#linger = setTimeout(() => {
        this.#linger = undefined
        leave()
      }, LINGER_MS).unref()
    } else this.#linger.refresh()
    if (this.#view === undefined) {
      const told = Promise.withResolvers<void>()
      const leave = this.onChange(told.resolve)
      await told.promise
      leave()
    }
    if (this.#view === undefined) throw new StoreAway(this.#trouble ?? 'fleet does not answer')
    return this.#view
  }

  async launch(name: string, text: string): Promise<void> {
    await this.#write('PUT', name, { desiredState: 'launched', options: parseUnit(text) })
  }

  async destroy(name: string): Promise<void> {
    await this.#write('DELETE', name)
  }

  async restart(name: string, machineId: string): Promise<void> {
    await this.#api.ask('PUT', `/units/${encodeURIComponent(name)}/restart`, { machines: [machineId] })
  }

  async setMetadata(machineId: string, key: string, value: string | undefined): Promise<void> {
    const change = value === undefined ? { op: 'remove' } : { op: 'add', value }
    await this.#api.ask('PATCH', '/machines', [{ ...change, path: `/${machineId}/metadata/${key}` }])
    this.#stale ??= 'machines'
    await this.#catchUp()
  }

  /** Tells the listeners that `containers` or `unreachable` have changed. */
  changed(): void {
    if (this.#view !== undefined) this.#tell()
  }

  close(): void {
    this.#leave()
    this.#api.close()
  }

  async #write(method: string, name: string, body?: unknown): Promise<void> {
    try {
      await this.#api.ask(method, `/units/${encodeURIComponent(name)}`, body)
    } finally {
      // A write that has failed may still have been carried out.
      this.#dirty.add(name)
      await this.#catchUp()
    }
  }

  #leave(): void {
    this.#following?.abort()
    this.#following = undefined
    this.#stream = undefined
    this.#view = undefined
  }

  async #follow(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const stream = new AbortController()
      this.#stream = stream
      await this.#listen(AbortSignal.any([signal, stream.signal])).then(
        () => this.#lose(stream, new UserError('fleet has ended the stream of events')),
        error => this.#lose(stream, error),
      )
      await pause(RETRY_MS, undefined, { signal }).catch(() => {})
    }
  }

  async #listen(signal: AbortSignal): Promise<void> {
    const { status, lines } = await this.#api.events(signal)
    if (status !== 200) {
      let text = ''
      for await (const line of lines) text += line
      throw new UserError(`fleet: ${JSON.parse(text).error?.message ?? `status ${status}`}`)
    }
    let probes = 0
    const probe = (): void => {
      this.#stale = probes++ % PROBES_PER_LISTING === 0 ? 'all' : (this.#stale ?? 'machines')
      void this.#catchUp()
    }
    const timer = setInterval(probe, PROBE_MS)
    probe()
    try {
      for await (const line of lines) if (line.startsWith('data: ')) this.#hear(JSON.parse(line.slice(6)))
    } finally {
      clearInterval(timer)
    }
  }

  #hear({ type, name = '', removed }: Partial<EventBody>): void {
    if (removed) this.#removals++
    if (type === 'machine') this.#stale ??= 'machines'
    else if (isOfApp(name)) this.#dirty.add(name)
    else return
    void this.#catchUp()
  }

  #lose(stream: AbortController, error: unknown): void {
    if (stream !== this.#stream) return
    stream.abort()
    this.#stream = undefined
    this.#view = undefined
    const trouble = error instanceof Error ? error.message : String(error)
    if (trouble !== this.#trouble) this.#options.log(trouble)
    this.#trouble = trouble
    this.#tell()
  }

  /** Resolves after a reading that began after the call. Readings never overlap, so an older one cannot win. */
  #catchUp(): Promise<void> {
    if (this.#isQueued) return this.#reading
    this.#isQueued = true
    this.#reading = this.#reading.then(async () => {
      this.#isQueued = false
      const stream = this.#stream
      if (stream === undefined) return this.#dirty.clear()
      const view = await this.#read().catch(error => this.#lose(stream, error))
      if (view === undefined || stream !== this.#stream) return
      this.#view = view
      this.#trouble = undefined
      this.#tell()
    })
    return this.#reading
  }

  async #read(): Promise<FleetView> {
    const old = this.#view
    const stale = old === undefined ? 'all' : this.#stale
    const names = new Set(this.#dirty)
    this.#stale = undefined
    this.#dirty.clear()
    const machines = old === undefined || stale !== undefined ? await this.#machines() : old.machines
    const units = new Map(old?.units)
    const states = new Map(old?.states)
    // The states of a lost machine go without an event.
    if (stale === 'all' || [...(old?.machines.keys() ?? [])].some(id => !machines.has(id)))
      for (const name of [...units.keys(), ...states.keys(), ...(await this.#names())]) names.add(name)
    const all = [...names]
    for (let from = 0; from < all.length; from += BULK_NAMES_MAX) {
      const part = all.slice(from, from + BULK_NAMES_MAX)
      const bulk = await this.#api.ask<Partial<LookBody>>('POST', '/bulk/get', { names: part })
      for (const name of part) {
        units.delete(name)
        states.delete(name)
      }
      for (const unit of bulk.units ?? []) units.set(unit.name, wholeUnit(unit))
      for (const [name, own] of Map.groupBy(bulk.states ?? [], (state: UnitStateBody) => state.name))
        states.set(name, own)
    }
    const { containers, unreachable } = this.#options
    return { units, states, machines, ...(containers && { containers }), ...(unreachable && { unreachable }) }
  }

  /** A removal between two pages shifts an entry out of the listing, so that listing is repeated. */
  async #names(): Promise<string[]> {
    const listed: { name: string }[][] = []
    for (let tries = 0, seen = -1; tries < LISTINGS_MAX && seen !== this.#removals; tries++) {
      seen = this.#removals
      for (const path of ['/units', '/state'])
        for (const { units, states } of await this.#api.pages(path)) listed.push(units ?? states ?? [])
    }
    return listed.flatMap(page => page.map(({ name }) => name).filter(isOfApp))
  }

  async #machines(): Promise<FleetView['machines']> {
    const [pages, names] = await Promise.all([this.#api.pages('/machines'), this.#options.hostNames()])
    return new Map(
      pages
        .flatMap(page => page.machines ?? [])
        .map(({ id, primaryIP: ip = '', metadata = {} }) => [
          id,
          { id, name: names[id] ?? id.slice(0, 8), ip, metadata },
        ]),
    )
  }

  #tell(): void {
    for (const listener of [...this.#listeners]) listener()
  }
}

function isOfApp(unit: string): boolean {
  const [app = ''] = unit.split('.', 1)
  return unit === APPS_UNIT || instanceOf(unit) !== undefined || (isAppName(app) && unit === homeUnit(app))
}
