import { type Target, table } from '../tables.ts'
import { median } from '../timing.ts'
import type { Side } from './side.ts'
import type { Stage } from './stages.ts'

export const CASES = {
  first: 'a first deploy of 3 replicas',
  served: 'its first answer',
  unchanged: 'no change',
  three: 'a rolling update of 3',
  twelve: 'a rolling update of 12',
  rollback: 'a rollback of 3',
  follower: 'a follower dies, until a new replica answers',
  leader: 'the leader dies, until a new replica answers',
  firstByDefault: 'a first deploy of 3, with defaults',
  threeByDefault: 'a rolling update of 3, with defaults',
}

export type Case = keyof typeof CASES

export interface Sample {
  side: Side['name']
  what: Case
  ms: number
  /** The number of requests that failed. */
  failed: number
  stages?: Stage[]
}

const COMPARED: readonly Case[] = ['first', 'unchanged', 'three', 'twelve', 'rollback', 'follower', 'leader']
const ROLLOUTS: readonly Case[] = ['unchanged', 'three', 'twelve', 'rollback', 'threeByDefault']
const RATIO_MAX = 1

const seconds = (ms: number): string => (ms / 1000).toFixed(1)

function rowsOf(samples: readonly Sample[]) {
  return (Object.keys(CASES) as Case[]).flatMap(what => {
    const [ours, theirs] = ['Orlop', 'Swarm'].map(side => {
      const own = samples.filter(one => one.what === what && one.side === side)
      const failed = own.reduce((sum, one) => sum + one.failed, 0)
      return own.length === 0 ? undefined : { ms: median(own.map(({ ms }) => ms)), failed }
    })
    return ours && theirs ? { what, ours, theirs, ratio: ours.ms / theirs.ms } : []
  })
}

/** `reportOf` returns the medians. */
export function reportOf(samples: readonly Sample[]): string {
  return table(
    ['seconds', 'Orlop', 'Swarm', 'ratio', 'failed requests of all rounds: Orlop', 'Swarm'],
    rowsOf(samples).map(({ what, ours, theirs, ratio }) => [
      CASES[what],
      ...[seconds(ours.ms), seconds(theirs.ms), ratio.toFixed(2), ours.failed, theirs.failed],
    ]),
  )
}

/** `formatStages` returns the stages of the round that has Orlop's median, for the terminal. */
export function formatStages(samples: readonly Sample[]): string {
  const staged = rowsOf(samples).flatMap(({ what, ours }) =>
    samples.filter(one => one.what === what && one.ms === ours.ms && one.stages?.length).slice(0, 1),
  )
  return table(
    ["where Orlop's seconds go", ...staged.map(({ what }) => CASES[what])],
    (staged[0]?.stages ?? []).map(([title], at) => [
      title,
      ...staged.map(({ stages }) => seconds(stages![at]![1])),
    ]),
  )
}

/** `goalsOf` holds Orlop to Swarm's times, and to roll-outs without a failed request. */
export function goalsOf(samples: readonly Sample[]): Target[] {
  const rows = rowsOf(samples)
  const failed = rows.reduce((sum, { what, ours }) => sum + (ROLLOUTS.includes(what) ? ours.failed : 0), 0)
  return [
    ...rows
      .filter(({ what }) => COMPARED.includes(what))
      .map(({ what, ratio }): Target => [`${CASES[what]}, against Swarm`, ratio, '≤', RATIO_MAX]),
    ['requests that failed in roll-outs', failed, '≤', 0],
  ]
}
