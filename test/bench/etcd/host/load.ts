import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { UserError } from '#lib/errors.ts'
import { LOAD_CASES, type LoadCase, type Operation } from '../cases.ts'
import { type CaseResult, type Pair, resultOf, type Side, turnsOf } from '../results.ts'
import { type Load, parseLoad } from '../wrk.ts'
import type { BenchCluster } from './cluster.ts'
import { type BenchContext, withClusters } from './context.ts'
import { fillBench } from './keys.ts'
import { spawnHelper } from './stage.ts'

/** Distinct keys, in turn. */
const KEYS = 10_000
const WARM_CONNECTIONS = 64
/** `SETTLE_MS` is a pause, so that a turn does not pay for work left from the one before. */
const SETTLE_MS = 300
/** A turn in which requests failed is repeated, at most this often. */
const REPEATS_MAX = 2
/**
 * Clusters are restarted after `ROUNDS_PER_CLUSTER` rounds. One set of processes can be several percent slower than the
 * next, and more rounds on the same set would only make that look certain.
 */
const ROUNDS_PER_CLUSTER = 5
const SCRIPT = join(import.meta.dirname, '../load.lua')

/** Measures all loads that are chosen, on one node and on three. */
export async function measureLoads(
  context: BenchContext,
  chosen: ReadonlySet<string>,
): Promise<CaseResult[]> {
  const results: CaseResult[] = []
  for (const nodes of [1, 3] as const) {
    const loads = LOAD_CASES.filter(load => load.nodes === nodes && chosen.has(load.id))
    if (loads.length === 0) continue
    const measured = loads.map(load => ({ load, found: { ours: [], theirs: [] } as Pair<Load[]> }))
    const turns = turnsOf(context.rounds)
    for (let first = 0; first < context.rounds; first += ROUNDS_PER_CLUSTER) {
      const part = turns.filter(({ round }) => round >= first && round < first + ROUNDS_PER_CLUSTER)
      await withClusters(context, nodes, async clusters => {
        for (const { side } of part.slice(0, 2)) await warm(context, clusters[side], loads)
        for (const { load, found } of measured) {
          for (const { side } of part) found[side].push(await takeTurn(context, clusters[side], load, side))
          context.note(describe(load, found, context.rounds))
        }
      })
    }
    results.push(...measured.flatMap(({ load, found }) => resultsOf(load, found)))
  }
  return results
}

/**
 * Both work as long as a turn before anything is measured, so that neither is measured while it compiles its code or
 * grows its heap.
 */
async function warm(context: BenchContext, cluster: BenchCluster, loads: readonly LoadCase[]): Promise<void> {
  const { clientUrl } = await cluster.leader()
  await fillBench(clientUrl, KEYS)
  for (const operation of new Set(loads.map(load => load.operation)))
    await runWrk(context.wrk, clientUrl, operation, WARM_CONNECTIONS, context.seconds)
}

function resultsOf(
  load: LoadCase,
  found: Pair<Load[]>,
): [rate: CaseResult, p50: CaseResult, p99: CaseResult] {
  const pick = (get: (load: Load) => number): Pair<number[]> => ({
    ours: found.ours.map(get),
    theirs: found.theirs.map(get),
  })
  const rate = resultOf(
    load.id,
    'req/s',
    pick(one => one.requestsPerSecond),
  )
  const p50 = resultOf(
    `${load.id}-p50`,
    'ms',
    pick(one => one.p50Ms),
  )
  const p99 = resultOf(
    `${load.id}-p99`,
    'ms',
    pick(one => one.p99Ms),
  )
  return [rate, p50, p99]
}

function describe(load: LoadCase, found: Pair<Load[]>, rounds: number): string {
  const [rate, , p99] = resultsOf(load, found)
  return (
    `${load.id}, ${found.ours.length} of ${rounds} rounds: ` +
    `ours ${rate.ours.toFixed(0)} req/s, p99 ${p99.ours.toFixed(2)} ms; ` +
    `theirs ${rate.theirs.toFixed(0)} req/s, p99 ${p99.theirs.toFixed(2)} ms; ratio ${rate.ratio.toFixed(2)}`
  )
}

async function takeTurn(
  context: BenchContext,
  cluster: BenchCluster,
  load: LoadCase,
  side: Side,
): Promise<Load> {
  for (let repeats = 0; ; repeats++) {
    await pause(SETTLE_MS)
    const member = load.target === 'leader' ? await cluster.leader() : await cluster.follower()
    const { operation, connections } = load
    const found = await runWrk(context.wrk, member.clientUrl, operation, connections, context.seconds)
    if (found.errors === 0) return found
    context.note(`${load.id}: ${found.errors} requests to ${side} failed`)
    if (repeats === REPEATS_MAX)
      throw new UserError(`${load.id}: requests to ${side} keep failing\n${member.log.slice(-2_000)}`)
    context.repeated[side] += 1
  }
}

/** `runWrk` runs the load generator once. */
export async function runWrk(
  wrk: string,
  url: string,
  operation: Operation,
  connections: number,
  seconds: number,
): Promise<Load> {
  const words = ['-t1', `-c${connections}`, `-d${seconds}s`, '--timeout', '20s', '--latency', '-s', SCRIPT]
  const child = spawnHelper(wrk, [...words, url, '--', operation, String(KEYS)])
  let output = ''
  for (const stream of [child.stdout!, child.stderr!])
    stream.setEncoding('utf8').on('data', (text: string) => (output += text))
  await new Promise<void>((resolve, reject) => {
    child.on('error', reject)
    child.on('close', () => resolve())
  })
  return parseLoad(output)
}
