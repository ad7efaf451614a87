/*
 * The routes of appd for `fleetctl logs` (docs/protocols/apps.md, "Logs").
 *
 *   GET /v1/logs                  LogMachinesBody
 *   GET /v1/machines/ID/logs/APP  LogQuery as parameters; lines to {}, and each `progress` is a LogRecord in JSON
 */

/**
 * The journals of a machine that have lines of an app. The system's has those of units without a namespace. Each has
 * its own writer, so no one cursor could say how far all were read.
 */
export const LOG_SOURCES = ['app', 'system', 'proxy'] as const
/** Stands for a unit's name in the proxy's lines. */
export const PROXY_UNIT = 'proxy'
export const LOG_LINES_MAX = 999_999

export interface LogMachinesBody {
  machines: { id: string; name: string }[]
  /** The names of the machines that the mesh knows, and that are down. */
  away: string[]
  /** The time of the machine that answers. Here and below, times are in microseconds since 1970. */
  now: number
}

export interface LogQuery {
  source: (typeof LOG_SOURCES)[number]
  service?: string | undefined
  /** The last so many of each unit; absent for all. */
  lines?: number | undefined
  since?: number | undefined
  until?: number | undefined
  /** The `end` of an answer that was cut off. With it the same lines are selected again, whatever was added since. */
  end?: string | undefined
  /** The cursor after which the lines are wanted. */
  after?: string | undefined
  /** The answer has no `begin` and does not end. `lines`, `until` and `end` do not count. */
  follow?: boolean | undefined
}

export interface LogBegin {
  kind: 'begin'
  /** The cursor up to which this answer reads; absent if the journal has no entry. */
  end?: string | undefined
  /** The units whose lines will come. */
  units: string[]
  /** All services of the app that the journal knows, whatever the query selects. */
  services: string[]
}

export interface LogLine {
  kind: 'line'
  cursor: string
  time: number
  unit: string
  text: string
  /** The line is journald's own, and says that its rate limit has dropped so many of the unit's. */
  dropped?: number
}

export type LogRecord =
  | LogBegin
  | LogLine
  /** The entries up to here were of others. */
  | { kind: 'position'; cursor: string }
  /** The journal no longer reaches back to the last cursor, so lines may be missing here. */
  | { kind: 'gap' }
