// These tests run long simulations on all cores, and plant every bug to show that the checks find it. The seeds are
// fixed, so that only the code varies between runs. ORLOP_SIM_SEED=any takes others.

import { spawn } from 'node:child_process'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { patience } from '../lib/pace.ts'

/** Minutes of seeds, together. */
const MINUTES = Number(process.env.ORLOP_SIM_MINUTES ?? 7.5)
/**
 * `ROUNDS` divides the minutes, mostly to the server's own code, and gives each share a first seed. Two run at a time.
 */
const ROUNDS = [
  [
    ['member', 1],
    ['member', 1_000_001],
  ],
  [
    ['member', 2_000_001],
    ['wal', 3_000_001],
  ],
  [
    ['v3', 4_000_001],
    ['v3', 5_000_001],
  ],
] as const
const SHARES = ROUNDS.flat().length
const isAny = process.env.ORLOP_SIM_SEED === 'any'
/** `PLANTED_MINUTES_MAX` limits the search for one planted bug. Most are found in one or two seconds. */
const PLANTED_MINUTES_MAX = patience(60_000) / 60_000

// The simulator bounds each search and the runner bounds this file, so tap needs no bound of its own.
t.setTimeout(0)

interface Report {
  firstSeed?: number
  seeds: number
  events: number
  committed: number
  elections: number
  undecided: number
  silent: string[]
  unreached: string[]
  violation: unknown
}

/** Runs the simulator in a process of its own. */
async function simulate(words: string[]): Promise<{ status: number | null; stdout: string; stderr: string }> {
  const child = spawn(process.execPath, [join(import.meta.dirname, 'main.ts'), ...words])
  let [stdout, stderr] = ['', '']
  child.stdout.on('data', data => (stdout += data))
  child.stderr.on('data', data => (stderr += data))
  const status = await new Promise<number | null>(done => child.on('close', done))
  return { status, stdout, stderr }
}

async function campaign(t: Test, subject: string, firstSeed: number): Promise<Report> {
  const seed = isAny ? Math.floor(Math.random() * 2 ** 31) : firstSeed
  const words = ['--subject', subject, '--seed', String(seed), '--minutes', String(MINUTES / SHARES)]
  const { status, stdout, stderr } = await simulate([...words, '--json'])
  t.equal(stderr, '')
  const report: Report = JSON.parse(stdout)
  t.strictSame(report.violation, null, `npm run sim -- ${words.join(' ')}`)
  t.equal(status, 0)
  t.ok(report.committed > 50 * report.seeds, 'the clusters got something done')
  t.ok(report.elections > report.seeds)
  t.ok(report.undecided * 20 <= report.seeds + 20, `${report.undecided} histories were too hard to decide`)
  // The clients of v3 use up a run's events in half a minute, which has room for few episodes.
  if (report.seeds >= (subject === 'v3' ? 300 : 50))
    t.strictSame(report.silent, [], 'every kind of fault was felt')
  if (report.seeds >= 50) t.strictSame(report.unreached, [], 'every rare case was reached')
  t.comment(`${subject} from seed ${seed}: ${report.seeds} seeds, ${report.events} events`)
  return report
}

t.test(`${MINUTES} minutes of seeds`, async t => {
  let [seeds, events] = [0, 0]
  for (const round of ROUNDS) {
    for (const report of await Promise.all(round.map(([subject, seed]) => campaign(t, subject, seed)))) {
      seeds += report.seeds
      events += report.events
    }
  }
  t.comment(`together ${seeds} seeds, ${events} events`)
  t.ok(events > 100_000 * MINUTES, `${events} events`)
})

t.test('every planted bug is found', async t => {
  const words = ['--planted', '--seed', '1', '--minutes', String(PLANTED_MINUTES_MAX)]
  const { status, stdout, stderr } = await simulate(words)
  t.equal(stderr, '')
  for (const line of stdout.split('\n'))
    if (/^\w+: /.test(line)) t.match(line, /: found by /, line.slice(0, 60))
  t.ok((stdout.match(/: found by /g) ?? []).length >= 8, 'eight at least')
  t.equal(status, 0)
})
