import type {
  EventBody,
  LookBody,
  MachineBody,
  RestartBody,
  StatusBody,
  UnitBody,
  UnitStateBody,
  WhyBody,
} from '#lib/fleet/shapes.ts'

/** `RequestError` says why the cluster did not do what it was asked for, in one line. */
export class RequestError extends Error {
  constructor(message: string, options?: ErrorOptions) {
    super(message, options)
    this.name = 'RequestError'
  }
}

export interface JournalOptions {
  machineId: string
  lines: number
  follow: boolean
  output: string
}

/**
 * The cluster as commands see it: through the API of a fleetd, or by the registry itself. Every method rejects with
 * RequestError.
 */
export interface Client {
  /** All units. */
  units(): Promise<UnitBody[]>
  /** Undefined when there is no such unit. */
  unit(name: string): Promise<UnitBody | undefined>
  /** States of all units, or of one. */
  states(name?: string): Promise<UnitStateBody[]>
  machines(): Promise<MachineBody[]>
  /** Sets an entry of a machine's metadata; undefined removes it. */
  setMetadata?(machineId: string, key: string, value: string | undefined): Promise<void>
  /** Creates a unit, replaces its text, or sets its desired state. */
  put(unit: UnitBody): Promise<void>
  /**
   * Fetches units and all their states in one request. If the method is absent or returns undefined, the caller must
   * fetch them one by one.
   */
  getBulk?(names: readonly string[]): Promise<LookBody | undefined>
  /**
   * Like `put`, for independent units in one request. All are checked before the first is written. If the method is
   * absent or returns false, nothing was written and the caller must put them one by one.
   */
  putBulk?(units: readonly UnitBody[]): Promise<boolean>
  /** Returns false if the unit did not exist. */
  destroy(name: string): Promise<boolean>
  /** Returns the ID that states carry after the restart, or undefined if the cluster cannot restart units. */
  restart(name: string, body: RestartBody): Promise<string | undefined>
  /** Undefined when there is no such unit. */
  why(name: string): Promise<WhyBody | undefined>
  /** Returns the output of `systemctl status` on that machine, or undefined if the caller must use SSH. */
  status(name: string, machineId: string): Promise<StatusBody | undefined>
  /** Returns the lines of a journal, or undefined if the caller must use SSH. */
  journal(name: string, options: JournalOptions): Promise<AsyncIterable<string> | undefined>
  /** Returns the changes from now on, or undefined if the server sends no events. */
  events(): Promise<AsyncIterable<EventBody> | undefined>
  close(): void
}
