import type { CaseResult } from './results.ts'

/** `TOLERANCE` is the share by which a change may slow a case down. */
const TOLERANCE = 0.05
/** `STUDENT` holds the two-sided 95 % quantiles of Student's t, by degrees of freedom from 1. */
const STUDENT = [12.71, 4.3, 3.18, 2.78, 2.57, 2.45, 2.36, 2.31, 2.26, 2.23]
/** `DERIVED` matches the results that only give another view of a case's rounds. */
const DERIVED = /-(p50|p99|max|generator)$/

/** `Cost` says how many times as much time or memory ours takes, with the bounds of a 95 % interval. */
export interface Cost {
  mean: number
  low: number
  high: number
  rounds: number
}

/**
 * `costOf` compares the two turns of each round, because a host's speed drifts less within a round than within a run.
 * It returns undefined for a single round, which shows no spread.
 */
export function costOf({ unit, samples }: Pick<CaseResult, 'unit' | 'samples'>): Cost | undefined {
  const sign = unit === 'req/s' ? -1 : 1
  const logs = samples.ours.map((ours, round) => sign * Math.log(ours / samples.theirs[round]!))
  const rounds = logs.length
  if (rounds < 2) return undefined
  const mean = sum(logs) / rounds
  const variance = sum(logs.map(log => (log - mean) ** 2)) / (rounds - 1)
  // Beyond the table this formula is within 1 % of the quantile.
  const quantile = STUDENT[rounds - 2] ?? 1.96 + 2.6 / (rounds - 1)
  const margin = quantile * Math.sqrt(variance / rounds)
  return { mean: Math.exp(mean), low: Math.exp(mean - margin), high: Math.exp(mean + margin), rounds }
}

/** `formatCosts` returns the table that tells a slower case from a noisy host. */
export function formatCosts(cases: readonly CaseResult[]): string {
  const rows = cases.flatMap(result => {
    const cost = DERIVED.test(result.id) ? undefined : costOf(result)
    if (cost === undefined) return []
    const interval = `${cost.low.toFixed(2)} to ${cost.high.toFixed(2)}`
    return [`| ${result.id} | ${cost.rounds} | ${cost.mean.toFixed(2)} | ${interval} | ${verdictOf(cost)} |`]
  })
  if (rows.length === 0) return 'One round shows no spread: give --rounds for the cost of the change.'
  const head = `| case | rounds | cost, ours by theirs | 95 % interval | over ${TOLERANCE * 100} % more? |`
  return [head, '|---|---:|---:|---:|---|', ...rows].join('\n')
}

function verdictOf({ low, high }: Cost): string {
  if (low > 1 + TOLERANCE) return '**yes**: confirm it by a second run'
  return high <= 1 + TOLERANCE ? 'no' : 'undecided: give more --rounds'
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}
