import t from 'tap'
import { formatGoals } from '../tables.ts'
import { CASE_IDS, goalOf, LOAD_CASES, QUICK_IDS, selectCases } from './cases.ts'
import { forPage } from './page.ts'
import { etcdGoals, formatResults } from './report.ts'
import { type EtcdResults, quantile, resultOf, turnsOf } from './results.ts'
import { parseLoad } from './wrk.ts'

const LINE =
  'load requests=50000 duration_us=2000000 p50_us=2190 p99_us=9150 max_us=41000 status=0 connect=0 read=0 write=0 timeout=0'

const results: EtcdResults = {
  cases: [
    resultOf('put-1-64', 'req/s', { ours: [30_000, 10_000, 20_000], theirs: [25_000, 25_000, 25_000] }),
    resultOf('put-1-64-p50', 'ms', { ours: [2], theirs: [2.5] }),
    resultOf('put-1-64-p99', 'ms', { ours: [9], theirs: [10] }),
    resultOf('failover', 'ms', { ours: [1_200], theirs: [1_900] }),
  ],
  fsync: { p50Ms: 0.1, p99Ms: 0.2, maxMs: 1 },
  rounds: 3,
  seconds: 3,
  versions: { ours: 'ours 1', theirs: 'theirs 1' },
  repeated: { ours: 0, theirs: 0 },
  machine: {
    cpu: 'A processor',
    cores: 2,
    memoryMiB: 8000,
    kernel: '6.12.1',
    accelerator: 'none',
    node: '24.0.0',
    loadBefore: 0.1,
  },
}

t.test('what wrk prints is read, or refused', t => {
  t.strictSame(parseLoad(`Running 2s test\n${LINE}\nTransfer/sec: 1\n`), {
    requests: 50_000,
    requestsPerSecond: 25_000,
    p50Ms: 2.19,
    p99Ms: 9.15,
    maxMs: 41,
    errors: 0,
  })
  t.equal(parseLoad(LINE.replace('status=0', 'status=3').replace('timeout=0', 'timeout=4')).errors, 7)
  t.throws(
    () => parseLoad('unable to connect to 127.0.0.1:1 Connection refused'),
    /printed no result: .*refused/,
  )
  t.throws(() => parseLoad(''), /printed no result/)
  t.throws(() => parseLoad(LINE.replace('p99_us=9150', 'p99_us=nan')), /no p99_us/)
  t.throws(() => parseLoad(LINE.replace(' timeout=0', '')), /no timeout/)
  t.throws(() => parseLoad(LINE.replace('duration_us=2000000', 'duration_us=0')), /duration of 0/)
  t.end()
})

t.test('cases have names that are their own, and are chosen by them', t => {
  t.equal(new Set(CASE_IDS).size, CASE_IDS.length)
  t.strictSame(
    QUICK_IDS.filter(id => !CASE_IDS.includes(id)),
    [],
  )
  t.equal(selectCases([]).size, CASE_IDS.length)
  t.strictSame([...selectCases(['put-1'])], ['put-1-1', 'put-1-64', 'put-1-256'])
  t.strictSame([...selectCases(['watch', 'memory'])], ['watch-1-1000', 'watch-1-10000', 'memory'])
  t.strictSame([...selectCases(['put-3-64', 'put-3-64'])], ['put-3-64'])
  t.strictSame([...selectCases(['v3-put-1'])], ['v3-put-1-64', 'v3-put-1-256', 'v3-put-1-1x64'])
  t.strictSame([...selectCases(['v2', 'v3'])], CASE_IDS)
  t.throws(() => selectCases(['put-1', 'put-2']), /unknown case 'put-2'/)
  t.throws(() => selectCases(['']), /unknown case ''/)
  t.match(
    LOAD_CASES.find(({ id }) => id === 'put-follower-3-64'),
    { operation: 'put', nodes: 3, target: 'follower', connections: 64 },
  )
  t.end()
})

t.test('goals are set where the comparison is decided', t => {
  t.match(goalOf('put-1-64'), { of: 'ratio', bound: 'min', limit: 1 })
  t.match(goalOf('get-3-64-p99'), { of: 'ratio', bound: 'max', limit: 1 })
  t.match(goalOf('memory'), { of: 'ratio', bound: 'max', limit: 1.5 })
  t.match(goalOf('failover-max'), { of: 'value', bound: 'max', limit: 2000 })
  for (const id of ['put-1-1', 'put-1-64-p50', 'qget-1-64', 'memory-restarted', 'restart', 'x'])
    t.equal(goalOf(id), undefined, id)
  const decisive = CASE_IDS.filter(id => goalOf(id) !== undefined)
  t.strictSame(decisive, [
    'put-1-64',
    'get-1-64',
    'put-3-64',
    'get-3-64',
    'put-follower-3-64',
    'memory',
    'failover',
  ])
  for (const id of decisive) t.ok(QUICK_IDS.includes(id), id)
  t.end()
})

t.test('both come in turns, each first as often', t => {
  const words = turnsOf(3).map(({ side, round }) => `${side} ${round}`)
  t.strictSame(words, ['ours 0', 'theirs 0', 'theirs 1', 'ours 1', 'ours 2', 'theirs 2'])
  t.strictSame(turnsOf(0), [])
  t.end()
})

t.test('a result is the median of its rounds', t => {
  t.match(results.cases[0], { ours: 20_000, theirs: 25_000, ratio: 0.8 })
  t.match(
    resultOf('failover-max', 'ms', { ours: [1, 5, 2], theirs: [1] }, list => Math.max(...list)),
    { ours: 5 },
  )
  t.ok(Number.isNaN(resultOf('restart', 'ms', { ours: [1], theirs: [0] }).ratio))
  t.throws(() => resultOf('restart', 'ms', { ours: [], theirs: [1] }), RangeError)
  t.equal(quantile([5, 1, 4, 2, 3], 0.5), 3)
  t.equal(quantile([1, 2, 3], 1), 3)
  t.throws(() => quantile([], 0.5), RangeError)
  t.end()
})

t.test('the page has the main cases, and each in which ours loses', t => {
  const one = (id, unit, ours) => resultOf(id, unit, { ours: [ours], theirs: [2] })
  const kept = [
    one('put-3-64', 'req/s', 3),
    one('put-3-64-p99', 'ms', 1),
    one('put-1-1', 'req/s', 1),
    one('get-1-1', 'req/s', 3),
    one('get-1-1-p99', 'ms', 3),
    one('watch-1-1000', 'ms', 3),
  ]
  const won = [
    one('watch-1-1000-p50', 'ms', 1),
    one('v3-put-1-64', 'req/s', 3),
    one('v3-put-1-64-generator', '%', 3),
  ]
  t.strictSame(forPage({ ...results, cases: [...kept, ...won] }).cases, kept)
  t.end()
})

t.test('the tables say what was measured', t => {
  const text = formatResults(results)
  t.match(text, '\n| PUT | 1 | 64 | 20000 | 25000 | 0.80 | 2.00 / 9.00 | 2.50 / 10.00 | 0.90 |\n')
  t.match(text, '\n| leader killed, until the first write, median | 1200 ms | 1900 ms | 0.63 |')
  t.match(text, 'No request failed.')
  t.notMatch(text, /undefined|NaN/)
  t.notMatch(text, 'GET', 'what was not measured is left out')
  t.match(formatResults({ ...results, repeated: { ours: 1, theirs: 2 } }), 'failed requests: 3')
  const watches = ['watch-1-1000', 'watch-1-10000'].flatMap(id => [id, `${id}-p50`])
  for (const id of [...watches, 'memory', 'memory-pss', 'memory-restarted', 'restart', 'failover-max'])
    t.match(
      formatResults({ ...results, cases: [resultOf(id, 'ms', { ours: [1], theirs: [1] })] }),
      '| 1.00 |',
      id,
    )
  t.end()
})

t.test('a goal is on the ratio, or on our own value', t => {
  const slow = resultOf('failover-max', 'ms', { ours: [2_001], theirs: [9_000] })
  t.strictSame(formatGoals(etcdGoals({ ...results, cases: [...results.cases, slow] })).split('\n'), [
    'missed: put-1-64, ours by theirs: 0.8, goal ≥ 1',
    'reached: put-1-64-p99, ours by theirs: 0.9, goal ≤ 1',
    'reached: failover, ms: 1200, goal ≤ 2000',
    'missed: failover-max, ms: 2001, goal ≤ 2000',
  ])
  t.end()
})
