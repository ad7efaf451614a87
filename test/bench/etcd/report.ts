import { measuredBy, paragraphs, type Target, table } from '../tables.ts'
import { goalOf, LOAD_CASES, type LoadCase } from './cases.ts'
import type { CaseResult, EtcdResults } from './results.ts'

const OPERATION_NAMES = { put: 'PUT', get: 'GET', qget: 'GET quorum=true' } as const
/** The results that are not loads, in the order of their table. */
const NAMES: Readonly<Record<string, string>> = {
  'watch-1-1000': '1,000 watchers: until the last has the event',
  'watch-1-1000-p50': '1,000 watchers: until half have the event',
  'watch-1-10000': '10,000 watchers: until the last has the event',
  'watch-1-10000-p50': '10,000 watchers: until half have the event',
  memory: 'memory with 100,000 keys (RSS)',
  'memory-pss': 'memory with 100,000 keys (PSS)',
  'memory-restarted': 'memory after a restart with them (RSS)',
  restart: 'restart with 100,000 keys, until the first write',
  failover: 'leader killed, until the first write, median',
  'failover-max': 'leader killed, until the first write, longest',
}

const LOAD_HEADINGS = [
  'operation',
  'nodes',
  'connections',
  'ours, req/s',
  'theirs, req/s',
  'ratio',
  'ours, p50 / p99 ms',
  'theirs, p50 / p99 ms',
  'p99 ratio',
]

/** `formatResults` returns the tables of the cases that it is given. */
export function formatResults(results: EtcdResults): string {
  const byId = new Map(results.cases.map(result => [result.id, result]))
  const others = Object.entries(NAMES).flatMap(([id, name]) => {
    const result = byId.get(id)
    if (result === undefined) return []
    return [
      [
        name,
        withUnit(result.ours, result.unit),
        withUnit(result.theirs, result.unit),
        ratioText(result.ratio),
      ],
    ]
  })
  const loads = LOAD_CASES.flatMap(load => loadRow(load, byId))
  return paragraphs(
    describeRun(results),
    table(LOAD_HEADINGS, loads),
    table(['what', 'ours', 'theirs', 'ratio'], others),
  )
}

/** `describeRun` returns the paragraph above the tables. */
export function describeRun({ machine, fsync, versions, repeated, rounds, seconds }: EtcdResults): string {
  const again = repeated.ours + repeated.theirs
  return (
    `${measuredBy('etcd', machine)} Ours: ${versions.ours}; theirs: ${versions.theirs}. ` +
    `Medians of ${rounds} rounds in turns, loads of ${seconds} s each. ` +
    `The disk alone, for 512 bytes and fdatasync: p50 ${fsync.p50Ms.toFixed(3)} ms, p99 ${fsync.p99Ms.toFixed(3)} ms. ` +
    (again === 0 ? 'No request failed.' : `Turns repeated after failed requests: ${again}.`)
  )
}

/** `etcdGoals` returns the goals of the cases that were measured. */
export function etcdGoals({ cases }: EtcdResults): Target[] {
  return cases.flatMap(({ id, ours, ratio, unit }): Target[] => {
    const goal = goalOf(id)
    if (goal === undefined) return []
    const bound = goal.bound === 'min' ? '≥' : '≤'
    if (goal.of === 'ratio') return [[`${id}, ours by theirs`, ratio, bound, goal.limit]]
    return [[`${id}, ${unit}`, ours, bound, goal.limit]]
  })
}

function loadRow(load: LoadCase, byId: ReadonlyMap<string, CaseResult>): string[][] {
  const rate = byId.get(load.id)
  const p50 = byId.get(`${load.id}-p50`)
  const p99 = byId.get(`${load.id}-p99`)
  if (rate === undefined || p50 === undefined || p99 === undefined) return []
  const name = OPERATION_NAMES[load.operation]
  return [
    [
      load.target === 'follower' ? `${name} to a follower` : name,
      String(load.nodes),
      String(load.connections),
      rate.ours.toFixed(0),
      rate.theirs.toFixed(0),
      ratioText(rate.ratio),
      `${p50.ours.toFixed(2)} / ${p99.ours.toFixed(2)}`,
      `${p50.theirs.toFixed(2)} / ${p99.theirs.toFixed(2)}`,
      ratioText(p99.ratio),
    ],
  ]
}

/** `ratioText` writes a dash where there is no ratio. */
export function ratioText(ratio: number): string {
  return Number.isFinite(ratio) ? ratio.toFixed(2) : '–'
}

/** `withUnit` gives small values a decimal. */
export function withUnit(value: number, unit: string): string {
  return `${value.toFixed(value < 100 ? 1 : 0)} ${unit}`
}
