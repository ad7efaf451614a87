import t from 'tap'
import { formatGoals } from '../../tables.ts'
import { type CaseResult, type EtcdResults, resultOf, type Unit } from '../results.ts'
import { V3_IDS } from './cases.ts'
import { formatV3Results, v3Goals } from './report.ts'

const result = (id: string, unit: Unit, ours: number, theirs: number): CaseResult =>
  resultOf(id, unit, { ours: [ours], theirs: [theirs] })

const results: EtcdResults = {
  cases: [
    result('v3-range-1-64', 'req/s', 19_000, 10_000),
    result('v3-range-1-64-p50', 'ms', 1, 2),
    result('v3-range-1-64-p99', 'ms', 3, 4),
    result('v3-range-1-64-cpu', 'µs', 20, 50),
    result('v3-range-1-64-generator', '%', 40, 25),
    result('v3-memory', 'MiB', 500, 1_000),
    result('v3-memory-fill', 'ms', 300, 200),
    result('v3-idle', 'MiB', 63.5, 60),
  ],
  fsync: { p50Ms: 0.1, p99Ms: 0.2, maxMs: 1 },
  rounds: 3,
  seconds: 2,
  versions: { ours: 'ours 1', theirs: 'theirs 1' },
  repeated: { ours: 0, theirs: 0 },
  machine: { cpu: 'A', cores: 2, memoryMiB: 8, kernel: '6', accelerator: 'none', node: '24', loadBefore: 0 },
}

t.test('the tables have a row for each result, and no other', async t => {
  const rows = formatV3Results(results, 20_000)
    .split('\n')
    .filter(line => /^\| .*\d( \w+)? \|$/.test(line))
  t.strictSame(rows, [
    '| range | 1 | 64 × 1 | 19000 | 10000 | 1.90 | 1.00 / 3.00 | 2.00 / 4.00 | 0.75 | 20 / 50 | 40 / 25 |',
    '| writing 20,000 keys of 1 KiB | 300 ms | 200 ms | 1.50 |',
    '| memory with them (RSS) | 500 MiB | 1000 MiB | 0.50 |',
  ])
})

t.test('each case has a limit, which is judged when it was measured', async t => {
  const goals = v3Goals(results)
  t.strictSame(
    V3_IDS.filter(id => !goals.some(([what]) => what.startsWith(`${id},`))),
    [],
  )
  t.strictSame(formatGoals(goals).split('\n'), [
    'missed: v3-range-1-64, ours by theirs: 1.9, goal ≥ 2',
    'reached: v3-range-1-64-p99, ours by theirs: 0.75, goal ≤ 1',
    'reached: v3-memory, ours by theirs: 0.5, goal ≤ 1',
    'missed: v3-idle, MiB more than 0ab11a3e: 3.5, goal ≤ 3',
  ])
})
