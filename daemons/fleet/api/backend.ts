import type { TargetState, UnitOption } from '#lib/fleet/model.ts'
import type { NewUnit } from '#lib/fleet/registry/registry.ts'
import type { EventBody, MachineBody, UnitBody, UnitStateBody, WhyBody } from '#lib/fleet/shapes.ts'

/** `Part` selects a range of entries in a listing. */
export interface Part {
  from: number
  count: number
}

/** `Trouble` says why the API cannot answer. */
export interface Trouble {
  /** A sentence without a full stop; `''` if the cause is unknown. */
  why: string
  /** `isLate` says whether the store is only slow, so that the trouble may pass. */
  isLate: boolean
}

/** `Backend` connects the HTTP API to the daemon. Any failure of the store rejects, and becomes a 500. */
export interface Backend {
  readonly machineId: string
  /** `unavailable` tells why nothing can be answered now, such as no cluster store; undefined when all is well. */
  unavailable(): Trouble | undefined
  /** Returns a range of the units, sorted by name. The current state of a global unit is inactive. */
  listUnits(part: Part): Promise<UnitBody[]>
  /** Returns one unit. A global unit has no current state. */
  getUnit(name: string): Promise<UnitBody | undefined>
  /** Creates a unit or replaces its text, and sets its desired state. The input has been validated. */
  putUnit(name: string, options: readonly UnitOption[], desired: TargetState): Promise<void>
  /** As `putUnit`, for several that do not need one another. */
  putUnits(units: readonly NewUnit[]): Promise<void>
  /** False when there was no such unit. */
  setDesired(name: string, desired: TargetState): Promise<boolean>
  /** False when there was none. */
  destroyUnit(name: string): Promise<boolean>
  /** Returns all states, sorted by unit name and then by machine. */
  listStates(): Promise<readonly UnitStateBody[]>
  /** Returns the states of one unit, sorted by machine. */
  statesOf(name: string): Promise<UnitStateBody[]>
  /** Returns the machines, sorted by ID. */
  listMachines(): Promise<MachineBody[]>
  /** Sets an entry of a machine's metadata; undefined removes it. */
  setMetadata(machineId: string, key: string, value: string | undefined): Promise<void>
  /**
   * Requests a restart of a launched unit where it runs.
   *
   * @param machines the machines to restart it on; all when undefined
   * @returns the ID that unit states carry after the restart; undefined if one of its machines cannot restart units
   */
  restart(name: string, machines: readonly string[] | undefined): Promise<string | undefined>
  /** Undefined when there is no such unit. */
  why(name: string): Promise<WhyBody | undefined>
  /** Calls the listener for each change until the returned function is called. */
  onEvent(listener: (event: EventBody) => void): () => void
  /**
   * Returns the URL at which other machines reach a machine's API, or undefined for an unknown machine. Returns `''` if
   * the machine listens on no TCP port, or runs the original daemon, which publishes no URL.
   */
  apiOf(machineId: string): Promise<string | undefined>
  /** Returns the metrics in the Prometheus text format. */
  metrics(): string
}

/** `LocalUnits` provides systemd's own output about the units on this machine. */
export interface LocalUnits {
  /** As `systemctl status -l NAME`. */
  status(name: string, signal: AbortSignal): Promise<{ output: string; status: number }>
  /**
   * Lines of the unit's journal as they come, each without its line end.
   *
   * @param options.output format of journalctl: short, cat, json, …
   */
  journal(
    name: string,
    options: { lines: number; follow: boolean; output: string },
    signal: AbortSignal,
  ): AsyncIterable<string>
}
