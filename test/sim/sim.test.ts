// These tests run whole clusters on fixed seeds, and plant bugs to show that the checks find them.

import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import t from 'tap'
import { runCampaign } from './campaign.ts'
import { importSimulator, plantedBugs } from './planted.ts'
import { describeCampaign, describeViolation, replayCommand } from './report.ts'
import { runSeed } from './run.ts'
import { SUBJECTS } from './subjects.ts'

/** The seeds are the same each time, unless ORLOP_SIM_SEED is set. */
const FIRST_SEED = Number(process.env.ORLOP_SIM_SEED ?? 1)
/** `PLANTED_SEEDS_MAX` limits the search for one planted bug. Most are found in the first ten seeds. */
const PLANTED_SEEDS_MAX = 500
/** One of each layer. */
const PLANTED = ['voteTwice', 'skipSync', 'countTwice', 'timeSteps']
const clock = () => performance.now() / 1000

t.setTimeout(0)

t.test('a seed gives the same run each time, and another seed another', t => {
  const run = (seed: number) => {
    const trace: string[] = []
    const verbose = (line: string) => trace.push(line)
    const { faults, ...outcome } = runSeed({ seed, subject: SUBJECTS.wal, events: 5000, verbose })
    return { outcome, faults: faults.table(), trace }
  }
  const hashes = new Set<string>()
  for (let seed = FIRST_SEED; seed < FIRST_SEED + 5; seed++) {
    const first = run(seed)
    t.strictSame(run(seed), first)
    t.ok(first.outcome.events >= 5000)
    hashes.add(first.outcome.traceHash)
  }
  t.equal(hashes.size, 5)
  t.end()
})

for (const [subject, seeds] of [
  ['member', 12],
  ['wal', 20],
  ['raft', 10],
] as const) {
  t.test(`no run of ${subject} does what must never happen`, t => {
    const campaign = runCampaign({
      subject,
      firstSeed: FIRST_SEED,
      clock,
      goesOn: campaign => campaign.seeds < seeds,
    })
    for (const line of describeCampaign(campaign)) t.comment(line)
    const { violation } = campaign
    if (violation !== undefined)
      t.fail(describeViolation(violation, replayCommand(violation.seed, { subject })).join('\n'))
    t.ok(campaign.committed > 50 * campaign.seeds, 'the clusters got something done')
    t.ok(campaign.elections > campaign.seeds)
    t.ok(
      campaign.undecided * 20 <= campaign.seeds + 20,
      `${campaign.undecided} histories were too hard to decide`,
    )
    if (subject === 'member' && FIRST_SEED === 1)
      for (const fault of ['disk-hung', 'disks-slow', 'all-clocks-stepped', 'machine-suspended'] as const)
        t.ok(campaign.faults.count(fault) > 0, `${fault} was felt`)
    if (campaign.seeds >= 50) t.strictSame(campaign.faults.silent(), [])
    t.end()
  })
}

t.test('some planted bugs are found; all of them, and seeds at length, in campaign.test.ts', async t => {
  for (const { name, subject } of PLANTED.flatMap(plantedBugs)) {
    const { runCampaign } = await importSimulator(name)
    const { seeds, seconds, violation } = runCampaign({
      subject: subject ?? 'wal',
      firstSeed: FIRST_SEED,
      planted: name,
      clock,
      goesOn: campaign => campaign.seeds < PLANTED_SEEDS_MAX,
    })
    const by = violation?.violation?.checker
    t.ok(by !== undefined, `${name}: ${by ?? 'not found'} after ${seeds} runs, ${seconds.toFixed(1)} s`)
  }
  t.throws(() => plantedBugs('none'), /no bug 'none' can be planted, only voteTwice/)
})

t.test('the command line', t => {
  const sim = (...words: string[]) => {
    const args = [join(import.meta.dirname, 'main.ts'), ...words]
    const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' })
    return { status, stdout, stderr }
  }
  t.match(sim('--help'), { status: 0, stdout: /--planted \[NAME\]/ })
  const wrong: [words: string[], message: RegExp][] = [
    [['--seed', 'x'], /^sim: --seed must be a whole number, not 'x'; see --help\n$/],
    [['--minutes', '0'], /--minutes must be a number/],
    [['--events', '1.5'], /--events must be a whole number/],
    [['--planted', 'none'], /no bug 'none'/],
    [['--fast'], /--fast/],
    [['word'], /word/],
  ]
  for (const [words, message] of wrong)
    t.match(sim(...words), { status: 2, stderr: message }, words.join(' '))
  const run = sim('--seed', '3', '--events', '2000', '--json')
  t.equal(run.status, 0)
  t.match(JSON.parse(run.stdout), { seed: 3, violation: null, traceHash: /^[0-9a-f]{8}$/ })
  t.end()
})
