import { edits, type Mistake } from '../lib/planted/bug.ts'

const LEADER = ['daemons/apps/leader/leader.ts', 'test/apps/leader.test.ts'] as const
const LOCKSMITH = ['daemons/locksmith/core/daemon.ts', 'daemons/locksmith/core/daemon.test.ts'] as const
const WORK_TEST = 'daemons/lib/apps/rollout/work.test.ts'

function mistake(
  name: string,
  [file, test]: readonly [string, string],
  grep: string,
  from: string,
  to: string,
): Mistake {
  return { name, edits: edits(file, [from, to]), test, grep }
}

/** Mistakes that cut off a migration or a restore, or stop a database before its backup is made. */
export const RESTART_LOSSES: readonly Mistake[] = [
  mistake(
    'deadlineKillsJob',
    ['daemons/lib/apps/rollout/timers.ts', WORK_TEST],
    '/no deadline ends a job/',
    'this.#unitWork.length > 0 || ',
    '',
  ),
  mistake(
    'otherFailureKillsJob',
    ['daemons/lib/apps/rollout/failure.ts', WORK_TEST],
    '/failure waits/',
    'jobs.length === 0',
    'true',
  ),
  mistake(
    'deadlineEndsTransfer',
    ['daemons/lib/apps/rollout/failure.ts', WORK_TEST],
    '/ends a task/',
    "task !== 'running' && ",
    '',
  ),
  mistake(
    'homeRestartsUnderJob',
    ['daemons/lib/apps/drain/work.ts', WORK_TEST],
    '/a restart of/',
    ' || head.home?.id === machineId',
    '',
  ),
  mistake(
    'restartIgnoresWork',
    LOCKSMITH,
    '/waits for a job/',
    'hasApps ? await this.#work!.look() : []',
    '[]',
  ),
  mistake('lateJobIsCut', LOCKSMITH, '/at any step/', '(await this.#work!.look()).length > 0', 'false'),
  mistake(
    'failedPointIgnored',
    LEADER,
    '/old database/',
    'site.makePoint?.(name, head.target)',
    'site.makePoint?.(name, head.target).catch(() => undefined)',
  ),
  mistake(
    'stepOnStaleHead',
    LEADER,
    '/for each step/',
    'app = await store.write(app.name, app, app.head)\n      const taken',
    'const taken',
  ),
]
