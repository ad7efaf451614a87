import { UserError } from '#lib/errors.ts'
import type { UnitStateBody } from '#lib/fleet/shapes.ts'
import { parseUnit } from '#lib/fleet/unit/file.ts'
import { optionsProblem } from '#lib/fleet/unit/validate.ts'
import type { Fleet, FleetView } from '../../../daemons/apps/world.ts'
import { NodeBackend } from '../../../daemons/fleet/backend.ts'
import type { Clock } from '../../../daemons/fleet/clock.ts'
import { SILENT } from '../../../daemons/fleet/log.ts'
import type { FleetNode } from '../../../daemons/fleet/node.ts'

/** A new listing of fleetd sends no event, so the view is also read at this interval. */
const READ_MS = 5_000
const GATHER_MS = 20

type News = Pick<FleetView, 'containers' | 'unreachable'>

/** `NodeFleet` is fleet as the API of one machine's fleetd shows it, without HTTP. */
export class NodeFleet implements Fleet {
  readonly #backend: NodeBackend
  readonly #clock: Clock
  readonly #onAct: (act: string) => Promise<void>
  readonly #news: News
  readonly #listeners = new Set<() => void>()
  #following: AbortController | undefined
  #view: FleetView | undefined
  #isDue = false

  /** @param onAct is awaited before each write, and rejects if the caller has died */
  constructor(
    node: FleetNode,
    machineId: string,
    clock: Clock,
    onAct: (act: string) => Promise<void>,
    news: News = {},
  ) {
    this.#news = news
    this.#backend = new NodeBackend(node, machineId, { clock, log: SILENT, nextId: () => '1' })
    this.#clock = clock
    this.#onAct = onAct
    node.onReturn = () => this.#backend.reread()
  }

  view(): FleetView | undefined {
    return this.#backend.unavailable() === undefined ? this.#view : undefined
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener)
    if (this.#following === undefined) void this.#follow()
    return () => {
      this.#listeners.delete(listener)
      if (this.#listeners.size === 0) this.#unfollow()
    }
  }

  async launch(name: string, text: string): Promise<void> {
    const options = parseUnit(text)
    const problem = optionsProblem(options)
    if (problem !== undefined) throw new UserError(problem)
    await this.#write(`launch ${name}`, () => this.#backend.putUnit(name, options, 'launched'))
  }

  async destroy(name: string): Promise<void> {
    await this.#write(`destroy ${name}`, () => this.#backend.destroyUnit(name))
  }

  async setMetadata(machineId: string, key: string, value: string | undefined): Promise<void> {
    await this.#write(`set ${key}=${value} on ${machineId}`, () =>
      this.#backend.setMetadata(machineId, key, value),
    )
  }

  async lastLines(name: string): Promise<string[]> {
    return [`${name} has ended`]
  }

  /** `News` have changed. */
  changed(): void {
    void this.#readSoon()
  }

  close(): void {
    this.#unfollow()
    this.#backend.close()
  }

  /** Lists fleet's state now, whether or not anybody follows it. */
  async list(): Promise<FleetView> {
    const backend = this.#backend
    const units = await backend.listUnits({ from: 0, count: Number.POSITIVE_INFINITY })
    const states = new Map<string, UnitStateBody[]>(
      Map.groupBy(await backend.listStates(), ({ name }) => name),
    )
    const machines = (await backend.listMachines()).map(
      ({ id, primaryIP: ip = '', metadata = {} }) => [id, { id, name: id, ip, metadata }] as const,
    )
    return {
      units: new Map(units.map(unit => [unit.name, unit])),
      states,
      machines: new Map(machines),
      ...this.#news,
    }
  }

  async #write(act: string, write: () => Promise<unknown>): Promise<void> {
    try {
      const trouble = this.#backend.unavailable()
      if (trouble !== undefined) throw new Error(trouble.why)
      await this.#onAct(act)
      await write()
    } catch (error) {
      throw new UserError(`fleet could not ${act}: ${(error as Error).message}`)
    }
    await this.#read()
  }

  async #follow(): Promise<void> {
    this.#following = new AbortController()
    const { signal } = this.#following
    const forget = this.#backend.onEvent(() => void this.#readSoon())
    while (!signal.aborted) {
      await this.#read()
      await this.#clock.sleep(READ_MS, signal)
    }
    forget()
  }

  #unfollow(): void {
    this.#following?.abort()
    this.#following = undefined
    this.#view = undefined
  }

  async #readSoon(): Promise<void> {
    if (this.#isDue) return
    this.#isDue = true
    await this.#clock.sleep(GATHER_MS)
    this.#isDue = false
    await this.#read()
  }

  async #read(): Promise<void> {
    const following = this.#following
    if (following === undefined) return
    const view = await this.list().catch(() => undefined)
    if (following !== this.#following) return
    this.#view = view
    for (const listener of this.#listeners) listener()
  }
}
