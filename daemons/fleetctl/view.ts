import { machineLegend } from '#lib/fleet/model.ts'
import type { MachineBody, UnitBody, UnitStateBody, WhyBody } from '#lib/fleet/shapes.ts'
import { hashUnit } from '#lib/fleet/unit/file.ts'
import type { Client } from './client.ts'

/** For more units than this, one full listing replaces the single requests. */
const SINGLE_READS_MAX = 64

/** `View` is a snapshot of some units and the states that machines report for them. */
export class View {
  readonly #client: Client
  readonly #units: ReadonlyMap<string, UnitBody>
  readonly #states: ReadonlyMap<string, readonly UnitStateBody[]>
  readonly #whys = new Map<string, Promise<WhyBody | undefined>>()
  #machines: Promise<MachineBody[]> | undefined

  constructor(client: Client, units: readonly UnitBody[], states: readonly UnitStateBody[]) {
    this.#client = client
    this.#units = new Map(units.map(unit => [unit.name, unit]))
    this.#states = Map.groupBy(states, ({ name }) => name)
  }

  /** Fetches these units. For a few units, the cost depends on their number and not on the size of the cluster. */
  static async of(client: Client, names: readonly string[]): Promise<View> {
    const bulk = await client.getBulk?.(names)
    if (bulk !== undefined) return new View(client, bulk.units, bulk.states)
    if (names.length > SINGLE_READS_MAX) return new View(client, await client.units(), await client.states())
    const units = await Promise.all(names.map(name => client.unit(name)))
    const states = await Promise.all(names.map(name => client.states(name)))
    return new View(
      client,
      units.filter(unit => unit !== undefined),
      states.flat(),
    )
  }

  /** Undefined when there is no such unit. */
  unit(name: string): UnitBody | undefined {
    return this.#units.get(name)
  }

  states(name: string): readonly UnitStateBody[] {
    return this.#states.get(name) ?? []
  }

  /** Returns the hash of a unit's text, or undefined if there is no such unit. */
  hash(name: string): string | undefined {
    const unit = this.unit(name)
    return unit === undefined ? undefined : hashUnit(unit.options ?? [])
  }

  /** `why` tells which machines can run a unit; undefined when there is no such unit. */
  async why(name: string): Promise<WhyBody | undefined> {
    const why = this.#whys.get(name) ?? this.#client.why(name)
    this.#whys.set(name, why)
    return await why
  }

  /** Formats a unit's result as `Unit N STATE on 8a6c94dd.../10.0.0.1`. */
  async line(name: string, state: string, machineId = this.unit(name)?.machineID ?? ''): Promise<string> {
    if (machineId === '') return `Unit ${name} ${state}`
    this.#machines ??= this.#client.machines()
    const machine = (await this.#machines).find(({ id }) => id === machineId)
    return `Unit ${name} ${state} on ${machineLegend(machineId, machine?.primaryIP ?? '', false)}`
  }
}
