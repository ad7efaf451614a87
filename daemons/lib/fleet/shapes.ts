import type { TargetState, UnitOption } from './model.ts'

/*
 * Bodies of the HTTP API v1 (docs/protocols/fleet.md, "HTTP API"). They leave out empty fields. Fields that the
 * original does not have are marked; its clients ignore them.
 */

export interface UnitBody {
  name: string
  options?: UnitOption[]
  desiredState?: TargetState
  currentState?: TargetState
  machineID?: string
  /** Ours: why it has no machine. */
  reason?: string
}

export interface UnitStateBody {
  name: string
  hash?: string
  machineID?: string
  systemdLoadState?: string
  systemdActiveState?: string
  systemdSubState?: string
  /** Ours: the restart demand that it has fulfilled last. */
  restart?: string
  /** Ours: the agent's state of the unit just before it queried systemd. */
  agentState?: 'loaded' | 'launched'
  /** Ours: why it could not be loaded or started there. */
  reason?: string
}

export interface MachineBody {
  id: string
  primaryIP?: string
  metadata?: Record<string, string>
  /** Ours: thousandths of a core and bytes it offers. */
  capacity?: { cpuMillis: number; memoryBytes: number }
}

/** A page of a listing; no array when it is empty. */
export interface Page {
  units?: UnitBody[]
  states?: UnitStateBody[]
  machines?: MachineBody[]
  nextPageToken?: string
}

/** Ours: answer of `POST /fleet/v1/bulk/get`: of the units that were named, those that exist, and all states of them. */
export interface LookBody {
  units: UnitBody[]
  states: UnitStateBody[]
}

export interface ErrorBody {
  error: { code: number; message: string }
}

/**
 * Ours: body of `PUT /fleet/v1/units/N/restart`; without `machines` it means all that run the unit. The answer is the
 * same with the ID.
 */
export interface RestartBody {
  machines?: string[]
  id?: string
}

/** Ours: one event of `GET /fleet/v1/events`, as the data of a server-sent event named by its type. */
export interface EventBody {
  type: 'unit' | 'state' | 'machine'
  name: string
  /** `removed` says whether the unit or machine is gone. */
  removed?: boolean
  unit?: UnitBody
  state?: UnitStateBody
  machine?: MachineBody
}

/** Ours: answer of `GET /fleet/v1/units/N/why`: each machine with what keeps the unit from it, `''` for nothing. */
export interface WhyBody {
  name: string
  desiredState: TargetState
  machineID?: string
  /** In one sentence. */
  reason: string
  /** `spread` counts the other units there that the unit's `Spread=` names. */
  machines: { id: string; problem: string; spread?: number }[]
}

/** Ours: answer of `GET /fleet/v1/units/N/status?machineID=`. */
export interface StatusBody {
  output: string
  status: number
}

/** `compactBody` drops empty fields and sorts the keys of each object, to match the original's output. */
export function compactBody<T>(value: T): T {
  if (Array.isArray(value)) return value.map(compactBody) as T
  if (typeof value !== 'object' || value === null) return value
  const entries = Object.entries(value).filter(([, field]) => field !== undefined && field !== '')
  return Object.fromEntries(
    entries.sort(([a], [b]) => (a < b ? -1 : 1)).map(([key, field]) => [key, compactBody(field)]),
  ) as T
}

/** `wholeUnit` restores the empty fields of a unit's options, because an empty value has a meaning to systemd. */
export function wholeUnit(unit: UnitBody): UnitBody {
  if (unit.options === undefined) return unit
  const options = unit.options.map(({ section = '', name = '', value = '' }: Partial<UnitOption>) => ({
    name,
    section,
    value,
  }))
  return { ...unit, options }
}
