import { edits, type Mistake } from '../lib/planted/bug.ts'

const SIM = 'test/apps/jobs-sim.test.ts'
const RULES = 'daemons/lib/apps/jobs/jobs.test.ts'
const FILES = 'daemons/lib/apps/translate/jobs.test.ts'

function mistake(name: string, file: string, test: string, from: string, to: string, grep?: string): Mistake {
  return {
    name: `jobs: ${name}`,
    test,
    edits: edits(`daemons/${file}.ts`, [from, to]),
    ...(grep && { grep }),
  }
}

/** Mistakes by which a time runs twice, is dropped without a word, or meets data that it must not have. */
export const JOBS_LOSSES: readonly Mistake[] = [
  mistake(
    'any start of the unit gets the run',
    'lib/apps/jobs/orders',
    SIM,
    'run.token === token',
    'true',
    'machine dies',
  ),
  mistake('the claim is not written', 'apps/jobs/claim', SIM, 'judge(true)', 'judge(false)', 'any step'),
  mistake(
    'a write of the record has no condition',
    'apps/jobs/store',
    SIM,
    ': { prevIndex: index }',
    ': {}',
    'two machines',
  ),
  mistake(
    'a clock that goes back repeats a time',
    'lib/apps/jobs/next',
    SIM,
    'Math.max(from, fresh.taken ?? from)',
    'from',
    'clock',
  ),
  mistake(
    'nothing waits for a lost run',
    'lib/apps/jobs/end',
    SIM,
    'now + AWAITED_MS_MAX',
    'now',
    'partition',
  ),
  mistake(
    'a deploy ends a run',
    'lib/apps/rollout/view',
    SIM,
    'index < FIRST_RUN_INDEX',
    'index > 0',
    'a deploy lets',
  ),
  mistake(
    'a restart does not wait for a run',
    'lib/apps/drain/plan',
    SIM,
    '...this.#runs(app, view),',
    '',
    'a restart waits',
  ),
  mistake(
    'a trial runs the schedules',
    'lib/apps/jobs/next',
    SIM,
    'isTrial || isRestore',
    'isRestore',
    'trial',
  ),
  mistake(
    'a skipped hour drops its run',
    'lib/apps/jobs/times',
    RULES,
    'change.at + Math.max(0, change.byMs)',
    'change.at',
  ),
  mistake('a repeated hour runs twice', 'lib/apps/jobs/times', RULES, 'if (!isHourly)', 'if (false)'),
  mistake(
    'data is replaced under a run',
    'lib/apps/rollout/transfer',
    RULES,
    'unitsOf(view, app.name)',
    'unitsOf(view, app.name).slice(1)',
  ),
  mistake(
    'an earlier release runs a job as a service',
    'lib/apps/translate/jobs',
    FILES,
    'count: 0,',
    'count: 1,',
  ),
  mistake(
    'a step changes data that its service has open',
    'lib/apps/rollout/next',
    FILES,
    'inTheWay.length > 0',
    'false',
  ),
]
