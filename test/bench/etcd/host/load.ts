import { join } from 'node:path'
import { LOAD_CASES, type LoadCase, type Operation } from '../cases.ts'
import { type CaseResult, type Pair, resultBy } from '../results.ts'
import { type Load, parseLoad } from '../wrk.ts'
import type { BenchCluster } from './cluster.ts'
import type { BenchContext } from './context.ts'
import { fillBench } from './keys.ts'
import { spawnHelper } from './stage.ts'
import { measureInTurns } from './turns.ts'

/** Distinct keys, in turn. */
const KEYS = 10_000
const WARM_CONNECTIONS = 64
const SCRIPT = join(import.meta.dirname, '../load.lua')

/** Measures all loads that are chosen, on one node and on three. */
export async function measureLoads(
  context: BenchContext,
  chosen: ReadonlySet<string>,
): Promise<CaseResult[]> {
  const loads = LOAD_CASES.filter(({ id }) => chosen.has(id))
  const measured = await measureInTurns<LoadCase, Load>(context, loads, {
    warm: (cluster, alike) => warm(context, cluster, alike),
    run: (cluster, load) => takeTurn(context, cluster, load),
    describe,
  })
  return measured.flatMap(([load, found]) => resultsOf(load, found))
}

async function warm(context: BenchContext, cluster: BenchCluster, loads: readonly LoadCase[]): Promise<void> {
  const { clientUrl } = await cluster.leader()
  await fillBench(clientUrl, KEYS)
  for (const operation of new Set(loads.map(load => load.operation)))
    await runWrk(context.wrk, clientUrl, operation, WARM_CONNECTIONS, context.seconds)
}

function resultsOf(
  { id }: LoadCase,
  found: Pair<Load[]>,
): [rate: CaseResult, p50: CaseResult, p99: CaseResult] {
  return [
    resultBy(id, 'req/s', found, one => one.requestsPerSecond),
    resultBy(`${id}-p50`, 'ms', found, one => one.p50Ms),
    resultBy(`${id}-p99`, 'ms', found, one => one.p99Ms),
  ]
}

function describe(load: LoadCase, found: Pair<Load[]>): string {
  const [rate, , p99] = resultsOf(load, found)
  return (
    `ours ${rate.ours.toFixed(0)} req/s, p99 ${p99.ours.toFixed(2)} ms; ` +
    `theirs ${rate.theirs.toFixed(0)} req/s, p99 ${p99.theirs.toFixed(2)} ms; ratio ${rate.ratio.toFixed(2)}`
  )
}

async function takeTurn(context: BenchContext, cluster: BenchCluster, load: LoadCase): Promise<Load | Error> {
  const member = load.target === 'leader' ? await cluster.leader() : await cluster.follower()
  const found = await runWrk(context.wrk, member.clientUrl, load.operation, load.connections, context.seconds)
  return found.errors === 0 ? found : new Error(`${found.errors} requests failed`)
}

/** `runWrk` runs the load generator once. */
export async function runWrk(
  wrk: string,
  url: string,
  operation: Operation,
  connections: number,
  seconds: number,
  flags: readonly string[] = [],
): Promise<Load> {
  const words = ['-t1', `-c${connections}`, `-d${seconds}s`, '--timeout', '20s', '--latency', '-s', SCRIPT]
  const child = spawnHelper(wrk, [...words, ...flags, url, '--', operation, String(KEYS)])
  let output = ''
  for (const stream of [child.stdout!, child.stderr!])
    stream.setEncoding('utf8').on('data', (text: string) => (output += text))
  await new Promise<void>((resolve, reject) => {
    child.on('error', reject)
    child.on('close', () => resolve())
  })
  return parseLoad(output)
}
