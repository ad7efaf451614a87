// The last hour of one proxy, from the counters of its backends: docs/apps-ingress.md, "Requests and errors".

import { sumOf } from '#lib/apps/traffic/routes.ts'
import { type Counts, MINUTES_KEPT, type SiteTraffic } from '#lib/apps/traffic/shapes.ts'

/** HAProxy's `rtime` is the mean of up to so many requests. From then on each new one has this part of the weight. */
const WINDOW = 512
const UNUSED: Reading = { requests: 0, errors: 0, meanMs: 0 }
/** `SCHEME:APP.SERVICE.PORT`, perhaps with a protocol and a successor. */
const WAYS = /^(https?:[^:]+)\.\d+(?:-\w+)?(?::[^:]+\.\d+(?:-\w+)?)?(?=:|$)/

/** `Reading` is what one process has counted for a backend since its start. */
interface Reading {
  requests: number
  errors: number
  meanMs: number
}

/** By process, its answer to `show stat`; undefined if it gave none. */
export type Stats = ReadonlyMap<string, string | undefined>

/** `Counters` turns counters that start from zero in each process into the minutes of each route. */
export class Counters {
  /** By process and backend. */
  #readings: Map<string, Map<string, Reading> | undefined> | undefined
  /** By `counterOf`, and by the number of the minute. */
  readonly #minutes = new Map<string, Map<number, Counts & { isExplained?: boolean }>>()

  /** Adds all that is new since the last call to a minute. `explains` tells whether errors have a known cause now. */
  add(stats: Stats, minute: number, explains: (counter: string) => boolean): void {
    const [before, readings] = [this.#readings, new Map<string, Map<string, Reading> | undefined>()]
    for (const [pid, text] of stats) {
      // Nobody knows the age of what a process has counted before appd started, so its first reading adds nothing.
      const old = before?.has(pid) === false ? new Map<string, Reading>() : before?.get(pid)
      const now = readingsIn(text ?? '')
      readings.set(pid, now ?? old)
      if (old === undefined || now === undefined) continue
      for (const [backend, reading] of now)
        this.#count(counterIn(backend), minute, growth(old.get(backend) ?? UNUSED, reading), explains)
    }
    this.#readings = readings
    for (const [counter, minutes] of this.#minutes) {
      for (const at of minutes.keys()) if (!isKept(minute - at)) minutes.delete(at)
      if (minutes.size === 0) this.#minutes.delete(counter)
    }
  }

  /** Returns the hour that ends with this minute. */
  hour(minute: number): SiteTraffic {
    const counters = [...this.#minutes].map(([counter, minutes]) => [
      counter,
      [...minutes].flatMap(([at, counts]) => (isKept(minute - at) ? { ...counts, age: minute - at } : [])),
    ])
    return { counters: Object.fromEntries(counters) }
  }

  #count(counter: string, minute: number, added: Counts, explains: (counter: string) => boolean): void {
    if (added.requests === 0) return
    const minutes = this.#minutes.get(counter) ?? new Map()
    const old = minutes.get(minute)
    const isExplained = old?.isExplained || (added.errors > 0 && explains(counter))
    minutes.set(minute, { ...sumOf(old ? [old, added] : [added]), ...(isExplained && { isExplained }) })
    this.#minutes.set(counter, minutes)
  }
}

/** A clock that is set back leaves minutes in the future. */
function isKept(age: number): boolean {
  return age >= 0 && age < MINUTES_KEPT
}

/** Returns the backends of routes, or undefined if the text is no table: the master words its errors freely. */
function readingsIn(csv: string): Map<string, Reading> | undefined {
  const [head = [], ...rows] = csv.split('\n').map(line => line.split(','))
  // The table ends with an empty line, unless its process has exited in the middle.
  if (head[0] !== '# pxname' || !csv.endsWith('\n\n')) return undefined
  const columns = ['req_tot', 'hrsp_5xx', 'rtime'].map(name => head.indexOf(name))
  const readings = new Map<string, Reading>()
  for (const row of rows.filter(([name]) => /^https?:/.test(name!))) {
    const [requests = 0, errors = 0, meanMs = 0] = columns.map(at => Number(row[at]) || 0)
    readings.set(row[0]!, { requests, errors, meanMs })
  }
  return readings
}

/** Returns the `counterOf` the routes of a backend. */
function counterIn(backend: string): string {
  return backend.replace(WAYS, '$1').replace(/:gzip(?=(:guard:[^:]+)?$)/, '')
}

function growth(old: Reading, now: Reading): Counts {
  // A new process may have got the ID of an old one.
  if (now.requests < old.requests || now.errors < old.errors) return growth(UNUSED, now)
  const requests = now.requests - old.requests
  return { requests, errors: now.errors - old.errors, waitedMs: Math.round(waitedBetween(old, now)) }
}

/**
 * Solves HAProxy's running mean for the new requests, or a slow morning would show in a quiet afternoon. The mean is
 * rounded, so one result may be negative. The next makes up for it.
 */
function waitedBetween(old: Reading, now: Reading): number {
  const requests = now.requests - old.requests
  if (now.requests <= WINDOW) return now.meanMs * now.requests - old.meanMs * old.requests
  if (requests === 0) return 0
  const fading = (1 - 1 / WINDOW) ** (now.requests - Math.max(WINDOW, old.requests))
  const oldWeight = Math.min(1, old.requests / WINDOW) * fading
  return (requests * (now.meanMs - old.meanMs * oldWeight)) / (1 - oldWeight)
}
