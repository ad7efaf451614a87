import type { Pair } from '../etcd/results.ts'
import type { HostFacts } from '../host.ts'
import { measuredBy, paragraphs, type Target, table } from '../tables.ts'
import { median } from '../timing.ts'

export interface HttpTurn {
  requestsPerSecond: number
  p99Ms: number
  /** The server's processor time for one request. Unlike the rate, it does not depend on how fast wrk can ask. */
  cpuMicros: number
}

/** `HttpResults` is bench-results/http.json. "Theirs" is node:http. */
export interface HttpResults {
  cases: { method: string; turns: Pair<HttpTurn[]> }[]
  connections: number
  rounds: number
  /** The length of a turn. */
  seconds: number
  machine: HostFacts
}

/** `formatHttp` returns the section of docs/measurements.md. */
export function formatHttp({ cases, connections, rounds, seconds, machine }: HttpResults): string {
  const rows = cases.map(({ method, turns }) => [
    method,
    ...medians(turns, 'requestsPerSecond').map(rate => rate.toFixed(0)),
    ratioOf(turns).toFixed(2),
    ...medians(turns, 'cpuMicros').map(micros => micros.toFixed(1)),
    ...medians(turns, 'p99Ms').map(ms => ms.toFixed(2)),
  ])
  const beside = (what: string): string[] => [`ours, ${what}`, `\`node:http\`, ${what}`]
  return paragraphs(
    `${measuredBy('http', machine)} Medians of ${rounds} rounds in turns, loads of ${seconds} s each, ${connections} connections.`,
    table(['request', ...beside('req/s'), 'ratio', ...beside('CPU µs a request'), ...beside('p99 ms')], rows),
  )
}

/** `httpGoals` asks for a lead, without which a server of our own is not worth its code. */
export function httpGoals({ cases }: HttpResults): Target[] {
  return cases.map(({ method, turns }) => [`${method} rate, ours by node:http's`, ratioOf(turns), '≥', 1.25])
}

function medians({ ours, theirs }: Pair<HttpTurn[]>, key: keyof HttpTurn): [ours: number, theirs: number] {
  return [median(ours.map(turn => turn[key])), median(theirs.map(turn => turn[key]))]
}

function ratioOf(turns: Pair<HttpTurn[]>): number {
  const [ours, theirs] = medians(turns, 'requestsPerSecond')
  return ours / theirs
}
