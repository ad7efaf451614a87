import { paragraphs, type Target, table } from '../../tables.ts'
import { describeRun, ratioText, withUnit } from '../report.ts'
import type { CaseResult, EtcdResults } from '../results.ts'
import { BEFORE_V3, IDLE_GROWTH_MIB_MAX, V3_FAN_OUTS, V3_LOADS, type V3Load } from './cases.ts'

type Found = ReadonlyMap<string, CaseResult>

const LOAD_HEADINGS = [
  'operation',
  'nodes',
  'connections × calls',
  'ours, calls/s',
  'theirs, calls/s',
  'ratio',
  'ours, p50 / p99 ms',
  'theirs, p50 / p99 ms',
  'p99 ratio',
  'CPU µs a call, ours / theirs',
  'generator, % of a core, ours / theirs',
]

const grouped = (count: number): string => count.toLocaleString('en-US')

/** `formatV3Results` returns the tables of the cases that it is given; `keys` is the number that `v3-memory` stored. */
export function formatV3Results(results: EtcdResults, keys: number): string {
  const found: Found = new Map(results.cases.map(result => [result.id, result]))
  const rows = namesOf(keys).flatMap(([id, name]) => {
    const one = found.get(id)
    return one === undefined
      ? []
      : [[name, withUnit(one.ours, one.unit), withUnit(one.theirs, one.unit), ratioText(one.ratio)]]
  })
  return paragraphs(
    describeRun(results),
    table(
      LOAD_HEADINGS,
      V3_LOADS.flatMap(load => loadRow(load, found)),
    ),
    table(['what', 'ours', 'theirs', 'ratio'], rows),
  )
}

/** `v3Goals` returns the limits. Those of cases that were not measured have no figure. */
export function v3Goals({ cases }: EtcdResults): Target[] {
  const find = (id: string) => cases.find(result => result.id === id)
  const ratio = (id: string, bound: '≤' | '≥', limit = 1): Target => [
    `${id}, ours by theirs`,
    find(id)?.ratio,
    bound,
    limit,
  ]
  const idle = find('v3-idle')
  return [
    ...V3_LOADS.flatMap(({ id, ratioMin, boundsP99 }) => [
      ratio(id, '≥', ratioMin),
      ...(boundsP99 ? [ratio(`${id}-p99`, '≤')] : []),
    ]),
    ...[...V3_FAN_OUTS.map(({ id }) => id), 'v3-memory', 'v3-memory-anonymous'].map(id => ratio(id, '≤')),
    [`v3-idle, MiB more than ${BEFORE_V3}`, idle && idle.ours - idle.theirs, '≤', IDLE_GROWTH_MIB_MAX],
  ]
}

function namesOf(keys: number): [id: string, name: string][] {
  const stored = `${grouped(keys)} keys of 1 KiB`
  return [
    ...V3_FAN_OUTS.flatMap(({ id, watches, connections }): [string, string][] => {
      const crowd = `${grouped(watches)} watches on ${grouped(connections)} connections`
      return [
        [id, `${crowd}: until the last has the event`],
        [`${id}-p50`, `${crowd}: until half have the event`],
      ]
    }),
    ['v3-memory-fill', `writing ${stored}`],
    ['v3-memory', 'memory with them (RSS)'],
    ['v3-memory-anonymous', 'memory with them (anonymous)'],
    ['v3-memory-restart', 'restart with them, until the first write'],
    ['v3-memory-restarted', 'memory after that restart (RSS)'],
    ['v3-memory-restarted-anonymous', 'memory after that restart (anonymous)'],
  ]
}

function loadRow({ id, operation, nodes, connections, depth }: V3Load, found: Found): (string | number)[][] {
  const rate = found.get(id)
  if (rate === undefined) return []
  const part = (name: string): CaseResult => found.get(`${id}-${name}`)!
  const both = ({ ours, theirs }: CaseResult): string => `${ours.toFixed(0)} / ${theirs.toFixed(0)}`
  const times = (['ours', 'theirs'] as const).map(
    side => `${part('p50')[side].toFixed(2)} / ${part('p99')[side].toFixed(2)}`,
  )
  const rates = [rate.ours.toFixed(0), rate.theirs.toFixed(0), ratioText(rate.ratio)]
  const costs = [both(part('cpu')), both(part('generator'))]
  return [
    [
      operation,
      nodes,
      `${connections} × ${depth}`,
      ...rates,
      ...times,
      ratioText(part('p99').ratio),
      ...costs,
    ],
  ]
}
