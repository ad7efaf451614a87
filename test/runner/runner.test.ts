import { execFile } from 'node:child_process'
import { readFile } from 'node:fs/promises'
import { constants, getPriority } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { patience } from '../lib/pace.ts'
import { Budget } from './budget.ts'
import { runCheck } from './checks.ts'
import { type Changes, fillersOf, fitting, imageFor, orderByNeed, sideBySide, widthFor } from './choose.ts'
import { describe, findTests, selectTests } from './discover.ts'
import { runFile } from './file.ts'
import { fillGaps } from './gaps.ts'
import { recentChanges } from './history.ts'
import type { Listed, Needs } from './listed.ts'
import { closingLine, failureText, type Outcome, outcomeLine, slowParts, totalsOf } from './outcome.ts'
import { runJobs } from './schedule.ts'
import { FILLERS, LISTED, lookUp } from './table.ts'

const fixtures = join(import.meta.dirname, '../fixtures/runner')

function run(name: string, timeoutMs = 20_000, yields = false): Promise<Outcome> {
  return runFile({
    yields,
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

t.test('a file that is stopped with the whole run has not failed', async t => {
  const outcome = await runFile({
    name: 'hangs.ts',
    command: [process.execPath, join(fixtures, 'hangs.ts')],
    cwd: fixtures,
    env: process.env,
    timeoutMs: patience(20_000),
    leftMs: patience(1500),
  })
  t.strictSame([outcome.isCut, outcome.failed, outcome.details], [true, 0, []])
  t.match(outcomeLine(outcome), /^cut {2}hangs\.ts/)
})

t.test('a bounded run begins what fits, and keeps time for what has to run again', t => {
  let now = 0
  const budget = new Budget(10, () => now)
  const file = seconds => ({ path: 'x', listed: { needs: 'machine', seconds } })
  t.ok(budget.allows(file(500), 1))
  t.notOk(budget.allows(file(500), 1.1))
  t.notOk(budget.allows(file(520), 1))
  t.ok(budget.allows(file(520), 1, true))
  now = 540_000
  t.notOk(budget.allows(file(1), 1), 'the last minute is kept')
  t.ok(budget.allows(file(50), 1, true))
  t.equal(budget.leftMs, 60_000)
  t.ok(new Budget(undefined).allows(file(1e9), 12))
  t.end()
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
  t.match(outcome, { failed: 1 })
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

t.test('a file that yields has what others leave of the processors', async t => {
  t.strictSame((await run('yields.ts', 60_000, true)).details, [])
  if (getPriority() < constants.priority.PRIORITY_LOW)
    t.not((await run('yields.ts')).failed, 0, 'and no other one')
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

t.test('jobs fill the gaps beside other work, and those that find none are left', async t => {
  const main = Promise.withResolvers()
  const gaps = [false, true, false, false, true, false]
  const seen = []
  const hasGap = async () => {
    if (gaps.length === 0) await main.resolve()
    seen.push('look')
    return gaps.shift() ?? true
  }
  const left = await fillGaps(['a', 'b', 'c', 'd'], main.promise, async job => void seen.push(job), hasGap)
  t.equal(seen.join(' '), 'look look a look look look b look look')
  t.strictSame(left, ['c', 'd'])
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
      files.some(({ listed }) => listed === line),
      line.path,
    )
  const quick = files.filter(({ listed }) => listed?.tier !== 'long')
  t.strictSame(
    fillersOf(quick).map(({ path }) => path),
    FILLERS,
  )
  t.strictSame(fillersOf(quick.filter(({ listed }) => listed === undefined)), [], 'no machines, no gaps')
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
    listed: { ...listed([]), seconds, needs },
  })
  const files = [file('a', 100), file('b', 300), file('c', 100, 'processes'), file('d', 60)]
  const paths = (seconds: number, pace: number) => fitting(files, seconds, pace).map(({ path }) => path)
  t.strictSame(paths(1000, 1), ['a', 'b', 'c', 'd'])
  t.strictSame(paths(200, 1), ['a', 'c'], 'two processes share the cores')
  t.strictSame(paths(200, 2), ['a'])
  t.strictSame(paths(10, 1), [])
  t.end()
})

t.test('tests of one machine go side by side, longest first, when there are enough of them', t => {
  const needs: Needs[] = ['machine', 'machines', 'processor', 'machine', 'processes', 'machine']
  const files = needs.map((needs, at) => ({ path: String(at), listed: { ...listed(), seconds: at, needs } }))
  const paths = (lanes: number) => sideBySide(files, lanes).map(({ path }) => path)
  t.strictSame(paths(2), ['5', '3', '2', '0'])
  t.strictSame(paths(3), [])
  t.strictSame(paths(1), [])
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
    )
  t.equal(width('build/together.test.ts', 'test/etcd/single.test.ts'), 3)
  t.equal(width('build/together.test.ts', 'test/etcd/tls.test.ts'), 2)
  t.end()
})

function listed(of: string[] = []): Listed {
  return { path: '', needs: 'machine', tier: 'long', seconds: 1, of }
}
