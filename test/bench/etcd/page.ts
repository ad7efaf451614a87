// The terminal shows every case. docs/measurements.md has the main ones, and each in which the original is better.

import { LOAD_CASES } from './cases.ts'
import type { CaseResult, EtcdResults } from './results.ts'
import { V3_LOADS } from './v3/cases.ts'

const LOADS = [...LOAD_CASES, ...V3_LOADS]
const MAIN = new Set([
  ...LOADS.filter(({ nodes, connections }) => nodes === 3 && connections === 64).map(({ id }) => id),
  ...['watch-1-10000', 'memory', 'restart', 'failover'],
  ...['v3-watch-1-10000', 'v3-memory-fill', 'v3-memory-anonymous', 'v3-memory-restart'],
])

/** `forPage` returns the results of the rows that the page has. */
export function forPage(results: EtcdResults): EtcdResults {
  const lost = new Set(results.cases.filter(isLost).map(rowOf))
  return { ...results, cases: results.cases.filter(one => MAIN.has(rowOf(one)) || lost.has(rowOf(one))) }
}

/** A load's latencies and costs stand in the row of its rate. */
function rowOf({ id }: CaseResult): string {
  const load = id.replace(/-(p50|p99|cpu|generator)$/, '')
  return LOADS.some(one => one.id === load) ? load : id
}

/** The load generator's share of a core, in %, is not a result of either server. */
function isLost({ unit, ratio }: CaseResult): boolean {
  return unit === 'req/s' ? ratio < 1 : unit !== '%' && ratio > 1
}
