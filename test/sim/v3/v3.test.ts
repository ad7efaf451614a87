// A few seeds of the subject `v3`, and one planted bug. The search at length is in ../campaign.test.ts.

import t from 'tap'
import { runCampaign } from '../campaign.ts'
import { importSimulator, plantedBugs } from '../planted.ts'
import { describeViolation, replayCommand } from '../report.ts'
import { runSeed } from '../run.ts'
import { SUBJECTS } from '../subjects.ts'
import type { Path } from './paths.ts'

const EVENTS = 15_000
const SEEDS_MIN = 4
/** The runs go on until they have reached these cases, so that a change of the product need not change the seeds. */
const SEEDS_MAX = 30
const WANTED: readonly Path[] = [
  'write-answered',
  'write-unanswered',
  'read-past',
  'compacted',
  'segment-removed',
  'restarted-from-snapshot',
  'snapshot-installed',
  'hashes-compared',
  'watch-resumed',
  'watch-held-back',
  'lease-expired',
  'lock-held',
]
const clock = () => performance.now() / 1000

t.setTimeout(0)

t.test('a seed gives the same run, also when each call is traced', t => {
  const run = (verbose?: () => void) => {
    const { traceHash, paths } = runSeed({ seed: 1, subject: SUBJECTS.v3, events: 3000, verbose })
    return { traceHash, paths: paths!.table() }
  }
  t.strictSame(
    run(() => {}),
    run(),
  )
  t.end()
})

t.test('no run does what must never happen', t => {
  const missed = ({ paths }) => WANTED.filter(path => paths.count(path) === 0)
  const asked = { subject: 'v3', events: EVENTS, planted: undefined }
  const campaign = runCampaign({
    ...asked,
    firstSeed: 1,
    clock,
    goesOn: campaign => campaign.seeds < (missed(campaign).length > 0 ? SEEDS_MAX : SEEDS_MIN),
  })
  const { violation } = campaign
  t.strictSame(violation && describeViolation(violation, replayCommand(violation.seed, asked)), undefined)
  t.strictSame(missed(campaign), [], `${campaign.seeds} seeds reach the common cases`)
  t.end()
})

t.test('a planted bug is found; all of them in planted.test.ts', async t => {
  const [{ name, seed }] = plantedBugs('progressAhead')
  const { runCampaign } = await importSimulator(name)
  const goesOn = ({ seeds }) => seeds < SEEDS_MAX
  const { violation } = runCampaign({ subject: 'v3', planted: name, firstSeed: seed, clock, goesOn })
  t.equal(violation?.violation?.checker, 'watch-bookmarkable')
})
