import type { HostFacts } from '../host.ts'
import { measuredBy, paragraphs, type Target, table } from '../tables.ts'

/** `ServerResults` is bench-results/update-server.json. */
export interface ServerResults {
  machines: number
  /** At full load. */
  checksPerSecond: number
  /** At the steady rate, while lists of machines are requested. */
  p99Ms: number
  /** The slowest list of machines meanwhile. */
  listMs: number
  rssMiB: number
  steady: { rate: number; reached: number; p50Ms: number }
  cpuMicrosPerCheck: number
  listMedianMs: number
  machine: HostFacts
}

/** `formatServer` returns the table for the terminal. */
export function formatServer(results: ServerResults): string {
  const { machine, steady, machines, checksPerSecond, p99Ms, listMs, rssMiB, cpuMicrosPerCheck } = results
  const atRate = `at ${steady.rate} checks a second`
  const rows = [
    ['checks a second, at full load', checksPerSecond],
    ['processor time of a check', `${cpuMicrosPerCheck} µs`],
    [`latency ${atRate}, p50`, `${steady.p50Ms} ms`],
    [`latency ${atRate}, p99`, `${p99Ms} ms`],
    [`slowest list of machines ${atRate}`, `${listMs} ms`],
    ['memory (RSS)', `${rssMiB} MiB`],
  ]
  return paragraphs(
    measuredBy('update-server', machine),
    table([`one core, ${machines} machines`, 'measured'], rows),
  )
}

/** `serverGoals` returns the rate and the latencies that the server must reach. */
export function serverGoals({ checksPerSecond, p99Ms, listMs }: ServerResults): Target[] {
  return [
    ['checks a second', checksPerSecond, '≥', 5000],
    ['p99 of a check, ms', p99Ms, '≤', 20],
    ['slowest list, ms', listMs, '≤', 100],
  ]
}
