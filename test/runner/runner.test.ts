import { execFile } from 'node:child_process'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { patience } from '../lib/pace.ts'
import { LOSSES } from '../lib/planted/plant.ts'
import { runCheck } from './checks.ts'
import { type Changes, fitting, imageFor, limitMsOf, orderByNeed, widthFor } from './choose.ts'
import { describe, findTests, selectTests, tierOf } from './discover.ts'
import { runFile } from './file.ts'
import { recentChanges } from './history.ts'
import type { Listed, Needs } from './listed.ts'
import { closingLine, failureText, type Outcome, outcomeLine, slowParts, totalsOf } from './outcome.ts'
import { alteringSetting, oldestFirst, withOutcome } from './proofs.ts'
import { summaryLines } from './report.ts'
import { runJobs } from './schedule.ts'
import { LISTED, lookUp } from './table.ts'

const fixtures = join(import.meta.dirname, '../fixtures/runner')

function run(name: string, timeoutMs = 20_000): Promise<Outcome> {
  return runFile({
    name,
    command: [process.execPath, join(fixtures, name)],
    cwd: fixtures,
    env: process.env,
    timeoutMs,
  })
}

/** `isGone` tells whether a process ends within a short time; a killed orphan waits for process 1 to collect it. */
async function isGone(pid: number): Promise<boolean> {
  for (let round = 0; round < 100; round++) {
    const state = await readFile(`/proc/${pid}/stat`, 'utf8').catch(() => undefined)
    if (state === undefined || state.includes(') Z ')) return true
    await new Promise(resolve => setTimeout(resolve, 20))
  }
  return false
}

t.test('a file that passes: tests are counted, not assertions', async t => {
  const outcome = await run('passes.ts')
  t.strictSame([totalsOf([outcome]), outcome.details], [{ passed: 1, failed: 0, skipped: 0 }, []])
  t.match(outcome.parts, [{ name: 'outer > inner', seconds: Number }])
  t.equal(outcome.parts?.length, 1, 'what holds a test is no part')
  t.ok(outcome.parts?.every(({ seconds }) => seconds >= 0.05 && seconds < outcome.seconds))
})

t.test('each skip is named with its reason, and is not a pass', async t => {
  const [some, all] = [await run('skips.ts'), await run('skips-all.ts')]
  t.strictSame(totalsOf([some, all]), { passed: 0, failed: 0, skipped: 4 })
  t.match(outcomeLine(all), /^skip skips-all/)
  t.equal(
    summaryLines([some, all], []).join('\n'),
    `
4 skipped:
  skips.ts: outer > by an option: needs jq
  skips.ts: outer > by its plan: needs ruby
  skips.ts: outer > by its only assertion > lean: needs TCG
  skips-all.ts: the whole file: needs namespaces
0 passed, 0 failed`,
  )
})

t.test('a test without an assertion fails, and so does a skip without a reason', async t => {
  const outcome = await run('hollow.ts')
  t.strictSame(totalsOf([outcome]), { passed: 1, failed: 2, skipped: 0 })
  t.strictSame(outcome.details, [
    '✗ outer > loops over nothing: has no assertion',
    "✗ gives no reason: is skipped without a reason; write { skip: 'REASON' }",
  ])
})

t.test('only a whole pass at the first try is recorded as one', async t => {
  const [old, now] = ['2026-01-01T00:00Z', '2026-02-01T00:00Z'].map(at => ({
    commit: at,
    at,
    seconds: 9,
    pace: 1,
  }))
  const after = (outcome, proof = { passed: old }) =>
    withOutcome({ a: proof }, { name: 'a', failed: 0, ...outcome }, now).a
  const skipped = { passed: old, skipped: { ...now, reasons: ['why'] } }
  t.strictSame(after({}), { passed: now })
  t.strictSame(after({ failed: 1 }), { passed: old })
  t.strictSame(after({ unsteady: [] }), { passed: old })
  t.strictSame(after({ skips: ['why'] }), skipped)
  t.strictSame(after({}, skipped), { passed: now })
  t.strictSame(
    oldestFirst(
      ['a', 'b', 'c'].map(path => ({ path })),
      { a: skipped, b: { passed: old } },
    ).map(({ path }) => path),
    ['c', 'b', 'a'],
  )
  t.equal(
    alteringSetting({ ORLOP_CACHE: '/x', ORLOP_APP_CASES: '/y', TAP_TIMEOUT: '9', TAP_GREP: '' }),
    undefined,
  )
  for (const name of ['TAP_GREP', 'ORLOP_SIM_MINUTES']) t.equal(alteringSetting({ [name]: '1' }), name)
})

t.test('a recorded time replaces the estimate, and can only raise the time limit', async t => {
  const path = 'test/vm/new.test.ts'
  const recorded = seconds => describe(path, { [path]: { passed: { seconds, pace: 2 } } })
  t.strictSame([describe(path).seconds, recorded(60).seconds], [200, 30])
  t.strictSame([describe(path), recorded(60), recorded(600)].map(limitMsOf), [780_000, 780_000, 1_080_000])
})

t.test('the last commits say what they changed', async t => {
  const folder = t.testdir({ a: '1', b: '1' })
  const git = async (...words) => {
    const who = ['-c', 'user.name=x', '-c', 'user.email=x@example.org', '-c', 'commit.gpgsign=false']
    await promisify(execFile)('git', ['-C', folder, ...who, ...words])
  }
  t.strictSame(await recentChanges(join(folder, 'none')), { changes: [], count: 0 })
  await git('init', '-q')
  await git('add', 'a')
  await git('commit', '-qm', 'One')
  await git('add', 'b')
  await git('commit', '-qm', 'Two')
  t.strictSame(await recentChanges(folder), { changes: [['b'], ['a']], count: 2 })
})

t.test('a file that fails shows the assertion, the difference and what it printed', async t => {
  const outcome = await run('fails.ts')
  t.strictSame(totalsOf([outcome]), { passed: 0, failed: 1, skipped: 1 })
  const text = outcome.details.join('\n')
  t.match(text, /sums > one and one/)
  t.match(text, /-3\n\s+\+2/)
  t.match(text, /a hint on stdout/)
})

t.test('a test counts once, and one that holds others only if it fails by itself', async t => {
  t.strictSame(totalsOf([await run('nested.ts')]), { passed: 3, failed: 4, skipped: 1 })
})

t.test('files that end in a wrong way have failed', async t => {
  const cases: [string, RegExp][] = [
    ['crashes.ts', /SIGKILL/],
    ['empty.ts', /tested nothing/],
    ['silent.ts', /tested nothing/],
    ['truncated.ts', /does not add up|tests failed|plan/],
    ['throws.ts', /thrown outside of any test/],
    ['status.ts', /exit status 7/],
    ['absent.ts', /tested nothing \(exit status 1\)/],
  ]
  for (const [name, expected] of cases) {
    const outcome = await run(name)
    t.ok(outcome.failed > 0, `${name} failed`)
    t.match(outcome.details.join('\n'), expected, name)
  }
})

t.test('a file that hangs is ended with everything it started', async t => {
  const outcome = await run('hangs.ts', patience(1500))
  t.match(outcome, { failed: 1, hangs: true })
  const text = outcome.details.join('\n')
  t.match(text, /did not end within/)
  const helper = Number(/helper=(\d+)/.exec(text)?.[1])
  t.ok(helper > 0)
  t.ok(await isGone(helper), 'its helper is gone')
})

t.test('a file that hangs leaves nothing in another session either', async t => {
  const outcome = await run('sessions.ts', patience(1500))
  const [emulator, terminal] = [/emulator=(\d+)/, /terminal=(\d+)/].map(pattern =>
    Number(pattern.exec(outcome.details.join('\n'))?.[1]),
  )
  t.ok(emulator > 0 && terminal > 0, 'both were started')
  t.ok((await isGone(emulator)) && (await isGone(terminal)), 'both are gone')
})

t.test('a process left behind neither blocks the run nor stays', async t => {
  const outcome = await run('leaves.ts')
  t.match(outcome, { passed: 1, failed: 0 })
  t.ok(outcome.seconds < 15)
})

t.test('a check counts as one test', async t => {
  const good = await runCheck({ name: 'good', command: ['true'] }, fixtures)
  t.match(good, { passed: 1, failed: 0 })
  const bad = await runCheck({ name: 'bad', command: ['sh', '-c', 'echo why; exit 4'] }, fixtures)
  t.match(bad, { passed: 0, failed: 1, details: ['✗ exit status 4', 'why'] })
  t.match(await runCheck({ name: 'absent', command: ['/nonexistent'] }, fixtures), { failed: 1 })
})

t.test('jobs run in order, within the width, and every outcome is told', async t => {
  let active = 0
  let most = 0
  const job = (name: string) => async () => {
    active++
    most = Math.max(most, active)
    await new Promise(resolve => setImmediate(resolve))
    active--
    return { name, passed: 1, failed: 0, skipped: 0, seconds: 0, details: [] }
  }
  const told: string[] = []
  const outcomes = await runJobs(['a', 'b', 'c', 'd', 'e'].map(job), 2, outcome => told.push(outcome.name))
  t.strictSame(told.toSorted(), ['a', 'b', 'c', 'd', 'e'])
  t.equal(outcomes.length, 5)
  t.equal(most, 2)
})

t.test('a job that is not ready lets others go first, and then is next', async t => {
  const seen = []
  const jobs = ['late', 'a', 'b', 'c'].map(name => async () => void seen.push(name))
  await runJobs(jobs, 1, t.fail, job => job !== jobs[0] || seen.includes('b'))
  t.strictSame(seen, ['a', 'b', 'late', 'c'])
})

t.test('what the report says', async t => {
  const outcome = { name: 'x.test.ts', passed: 3, failed: 1, skipped: 2, seconds: 1.26, details: [] }
  t.equal(outcomeLine(outcome), 'FAIL x.test.ts  3 passed, 1 FAILED, 2 skipped  1.3 s')
  t.equal(outcomeLine({ ...outcome, failed: 0, skipped: 0 }), 'ok   x.test.ts  3 passed  1.3 s')
  const totals = totalsOf([outcome, outcome])
  t.strictSame(totals, { passed: 6, failed: 2, skipped: 4 })
  t.equal(closingLine(totals), '6 passed, 2 failed')
  const parts = [19, 20, 300, 1, 25].map(seconds => ({ name: `of ${seconds}`, seconds }))
  t.strictSame(slowParts({ ...outcome, parts }), ['  300 s  of 300', '   25 s  of 25', '   20 s  of 20'])
  t.strictSame(slowParts(outcome), [])
  t.equal(slowParts({ ...outcome, parts: Array(50).fill(parts[2]) }).length, 10)
  const long = failureText({ name: 'long', diagnostics: { diff: 'line\n'.repeat(500) } })
  t.match(long, /lines more$/)
})

t.test('every line of the table speaks of a test that is there', async t => {
  const files = await findTests(join(import.meta.dirname, '../..'))
  for (const line of LISTED)
    t.ok(
      files.some(({ listed }) => listed?.path === line.path),
      line.path,
    )
  t.equal(new Set(LISTED.map(({ path }) => path)).size, LISTED.length, 'no line repeats the path of another')
  for (const { name, test } of LOSSES)
    t.match(tierOf(describe(test)), /^(unit|quick)$/, `npm test runs the test that finds ${name}`)
  t.equal(describe('build/vm/machine/plan.test.ts').listed, undefined, 'a unit test')
  t.equal(describe('test/vm/new.test.ts').listed?.needs, 'machine')
  const chosen = [describe('build/a.test.ts'), describe('build/b.test.ts')]
  t.strictSame(selectTests(chosen, []), chosen)
  t.strictSame(selectTests(chosen, ['b.t']), [chosen[1]])
})

t.test('what is nearest to the last changes comes first, the others take turns', t => {
  const names = ['a', 'b', 'c', 'd'].map(name => `test/${name}.test.ts`)
  const files = names.map((path, at) => ({ path, listed: listed([['x'], ['y'], ['z'], ['y/deep']][at]) }))
  const order = (changes: Changes, turn: number) =>
    orderByNeed(files, changes, turn).map(({ path }) => path[5])
  t.strictSame(order([], 0), ['a', 'b', 'c', 'd'])
  t.strictSame(order([], 6), ['c', 'd', 'a', 'b'])
  t.strictSame(order([['z/file'], ['x/other', 'y/1']], 1), ['c', 'a', 'b', 'd'])
  t.strictSame(order([['README.md'], ['test/d.test.ts']], 0)[0], 'd', 'the test itself')
  t.equal(order([['yy/1']], 0)[0], 'a', 'a folder is no beginning of a name')
  t.end()
})

t.test('what fits into a time is begun, in order', t => {
  const file = (path: string, seconds: number, needs: Needs = 'machine') => ({
    path,
    seconds,
    listed: { ...listed([]), needs },
  })
  const files = [file('a', 100, 'machines'), file('b', 300), file('c', 100, 'processes'), file('d', 60)]
  const paths = (seconds: number, lanes: number) => fitting(files, seconds, lanes).map(({ path }) => path)
  t.strictSame(paths(330, 2), ['a', 'b', 'c', 'd'], 'single machines run side by side')
  t.strictSame(paths(330, 1), ['a', 'c', 'd'])
  t.strictSame(paths(290, 2), ['a', 'c', 'd'], 'a second lane does not shorten a file')
  t.strictSame(paths(10, 2), [])
  t.end()
})

t.test('only long tests of machines wait for the released image', t => {
  const image = (...paths: string[]) => imageFor(paths.map(path => ({ path, listed: lookUp(path) })))
  t.equal(image('test/etcd/tls.test.ts', 'build/together.test.ts'), undefined)
  t.equal(image('test/etcd/tls.test.ts', 'test/vm/demonstration.test.ts'), 'quick')
  t.equal(image('test/vm/demonstration.test.ts', 'test/vm/bios.test.ts'), 'released')
  t.end()
})

t.test('quick tests get one lane more than there are cores', t => {
  const width = (...paths: string[]) =>
    widthFor(
      paths.map(path => ({ path, listed: lookUp(path) })),
      2,
      2,
    )
  t.equal(width('build/together.test.ts', 'test/etcd/single.test.ts'), 3)
  t.equal(width('build/together.test.ts', 'test/etcd/tls.test.ts'), 2)
  t.end()
})

function listed(of: string[] = []): Listed {
  return { path: '', needs: 'machine', tier: 'long', seconds: 1, of }
}
