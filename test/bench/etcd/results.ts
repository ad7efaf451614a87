import type { HostFacts } from '../host.ts'
import { median } from '../timing.ts'

export type Side = 'ours' | 'theirs'

/** One of something for each server. */
export type Pair<T> = Record<Side, T>

/** Unit of a result; less is better for all but requests. */
export type Unit = 'req/s' | 'ms' | 'µs' | 'MiB' | '%'

/** One number of ours beside one of theirs. */
export interface CaseResult {
  id: string
  unit: Unit
  ours: number
  theirs: number
  /** Ours by theirs. */
  ratio: number
  /** The single rounds; `ours` and `theirs` are their medians. */
  samples: Pair<number[]>
}

/** `EtcdResults` holds the results of `npm run bench:etcd`, as written to bench-results/etcd.json. */
export interface EtcdResults {
  cases: CaseResult[]
  /** A write of 512 bytes and its fdatasync on the disk that the servers write to. */
  fsync: { p50Ms: number; p99Ms: number; maxMs: number }
  rounds: number
  /** The length of a turn of load. */
  seconds: number
  versions: Pair<string>
  /** Turns that were repeated because requests failed in them. */
  repeated: Pair<number>
  machine: HostFacts
}

export interface Turn {
  round: number
  side: Side
}

/** `turnsOf` alternates which server goes first, so that a drift of the host's speed hits both alike. */
export function turnsOf(rounds: number): Turn[] {
  return Array.from({ length: rounds }, (_, round) => {
    const order: Side[] = round % 2 === 0 ? ['ours', 'theirs'] : ['theirs', 'ours']
    return order.map(side => ({ round, side }))
  }).flat()
}

/** `resultOf` sums up the rounds of a case, by their medians unless `pick` is given. */
export function resultOf(
  id: string,
  unit: Unit,
  samples: Pair<number[]>,
  pick: (values: readonly number[]) => number = median,
): CaseResult {
  const ours = pick(samples.ours)
  const theirs = pick(samples.theirs)
  const ratio = theirs === 0 ? Number.NaN : ours / theirs
  return { id, unit, ours, theirs, ratio, samples }
}

/** `resultBy` sums up one figure of the rounds of a case. */
export function resultBy<T>(id: string, unit: Unit, found: Pair<T[]>, get: (one: T) => number): CaseResult {
  return resultOf(id, unit, { ours: found.ours.map(get), theirs: found.theirs.map(get) })
}

/** Quantile of times: the value that the given share of them does not exceed. */
export function quantile(values: readonly number[], share: number): number {
  if (values.length === 0) throw new RangeError('nothing to take a quantile of')
  const sorted = values.toSorted((a, b) => a - b)
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))]!
}
