import type { HostFacts } from '../host.ts'

/** `ServerResults` holds the results of `npm run bench:update-server`, as written to bench-results/update-server.json. */
export interface ServerResults {
  machines: number
  /** As fast as it answers. */
  checksPerSecond: number
  /** Of checks at a steady rate, while lists are asked for. */
  p99Ms: number
  /** The slowest list of machines meanwhile. */
  listMs: number
  rssMiB: number
  steady: { rate: number; reached: number; p50Ms: number }
  cpuMicrosPerCheck: number
  listMedianMs: number
  machine: HostFacts
}

/** `GOALS` sets the rate and the latencies that the server must reach. */
const GOALS = { checksPerSecond: 5000, p99Ms: 20, listMs: 100 }

/** The table for docs/numbers.md. */
export function formatServer(results: ServerResults): string {
  const { machine, steady, machines } = results
  const { checksPerSecond, p99Ms, listMs, rssMiB, cpuMicrosPerCheck } = results
  return [
    `Measured on one of ${machine.cores} cores of ${machine.cpu}, Linux ${machine.kernel}, Node ${machine.node}, with ${machines} machines; load before the measurement ${machine.loadBefore}.`,
    '',
    '| what | measured | goal |',
    '|---|---:|---:|',
    `| checks a second, as fast as they are answered | ${checksPerSecond} | ≥ ${GOALS.checksPerSecond} |`,
    `| processor time of a check | ${cpuMicrosPerCheck} µs | |`,
    `| at ${steady.rate} checks a second: half are answered in | ${steady.p50Ms} ms | |`,
    `| the same: 99 % are | ${p99Ms} ms | ≤ ${GOALS.p99Ms} ms |`,
    `| the slowest list of machines meanwhile | ${listMs} ms | ≤ ${GOALS.listMs} ms |`,
    `| memory (RSS) | ${rssMiB} MiB | |`,
  ].join('\n')
}
