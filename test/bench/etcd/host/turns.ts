import { setTimeout as pause } from 'node:timers/promises'
import { UserError } from '#lib/errors.ts'
import { type Pair, type Side, turnsOf } from '../results.ts'
import type { BenchCluster } from './cluster.ts'
import { type BenchContext, withClusters } from './context.ts'

/** `Plan` says how a kind of load is measured. */
export interface Plan<Case, Found> {
  /** `warm` prepares a new cluster, so that it is not measured while it compiles its code or grows its heap. */
  warm(cluster: BenchCluster, cases: readonly Case[]): Promise<void>
  /** `run` takes one turn, and returns an error if requests failed in it. */
  run(cluster: BenchCluster, one: Case): Promise<Found | Error>
  /** `describe` reports the turns so far. */
  describe(one: Case, found: Pair<Found[]>): string
}

/** `SETTLE_MS` is a pause, so that a turn does not pay for work left from the one before. */
const SETTLE_MS = 300
/** A turn in which requests failed is repeated, at most this often. */
const REPEATS_MAX = 2
/**
 * Clusters are restarted after `ROUNDS_PER_CLUSTER` rounds. One set of processes can be several percent slower than the
 * next, and more rounds on the same set would only make that look certain.
 */
const ROUNDS_PER_CLUSTER = 5
const LOG_SHOWN = 2_000

/** `measureInTurns` measures each case on both servers in turns. Cases of as many nodes share their clusters. */
export async function measureInTurns<Case extends { id: string; nodes: number }, Found>(
  context: BenchContext,
  cases: readonly Case[],
  plan: Plan<Case, Found>,
): Promise<[Case, Pair<Found[]>][]> {
  const measured = new Map(cases.map(one => [one, { ours: [], theirs: [] } as Pair<Found[]>]))
  const turns = turnsOf(context.rounds)
  for (const [nodes, alike] of Map.groupBy(cases, one => one.nodes))
    for (let first = 0; first < context.rounds; first += ROUNDS_PER_CLUSTER) {
      const part = turns.filter(({ round }) => round >= first && round < first + ROUNDS_PER_CLUSTER)
      await withClusters(context, nodes, async clusters => {
        for (const { side } of part.slice(0, 2)) await plan.warm(clusters[side], alike)
        for (const one of alike) {
          const found = measured.get(one)!
          for (const { side } of part)
            found[side].push(
              await takeTurn(context, clusters[side], one.id, side, () => plan.run(clusters[side], one)),
            )
          context.note(
            `${one.id}, ${found.ours.length} of ${context.rounds} rounds: ${plan.describe(one, found)}`,
          )
        }
      })
    }
  return [...measured]
}

async function takeTurn<Found>(
  context: BenchContext,
  cluster: BenchCluster,
  id: string,
  side: Side,
  run: () => Promise<Found | Error>,
): Promise<Found> {
  for (let repeats = 0; ; repeats++) {
    await pause(SETTLE_MS)
    const found = await run()
    if (!(found instanceof Error)) return found
    context.note(`${id}, ${side}: ${found.message}`)
    if (repeats === REPEATS_MAX) {
      const logs = cluster.members.map(({ log }) => log.slice(-LOG_SHOWN))
      throw new UserError(`${id}: requests to ${side} keep failing\n${logs.join('\n')}`)
    }
    context.repeated[side] += 1
  }
}
