import { edits, type Mistake } from '../lib/planted/bug.ts'

const HOST = 'daemons/apps/failover/host'
const FENCE_TEST = 'test/apps/fence.test.ts'
const JUDGE = ['daemons/lib/apps/failover/judge.ts', 'daemons/lib/apps/failover/judge.test.ts'] as const

function mistake(name: string, [file, test]: readonly [string, string], from: string, to: string): Mistake {
  return { name, edits: edits(file, [from, to]), test }
}

/** Mistakes around a failover that its simulation does not reach. Each lets two homes write, or restores old data. */
export const FAILOVER_LOSSES: readonly Mistake[] = [
  mistake(
    'startNeedsNoLease',
    [`${HOST}/parts.ts`, FENCE_TEST],
    'await home?.untilPermitted(progress, signal)',
    '',
  ),
  mistake('anyGrantCounts', [`${HOST}/home.ts`, FENCE_TEST], ' && by === this.fence.record?.on?.id', ''),
  mistake('damagedRecordIsNone', [`${HOST}/fence.ts`, FENCE_TEST], 'fits) ?? {}', 'fits)'),
  mistake(
    'damagedRefusalsAreNone',
    [`${HOST}/backup-machine.ts`, FENCE_TEST],
    'fits)?.homes',
    'fits)?.homes ?? {}',
  ),
  mistake('failoverUndoesDeploy', JUDGE, '!isPointCurrent', 'false'),
  mistake('overduePointRestored', JUDGE, 'now - silentMs >= overdueAt', 'false'),
  mistake(
    'returningHomeSaves',
    ['daemons/lib/apps/rollout/transfer.ts', 'daemons/lib/apps/rollout/transfer.test.ts'],
    ' || isFailingOver(head)',
    '',
  ),
  mistake(
    'formerHomeKeepsName',
    ['daemons/mesh/names/generations.ts', 'daemons/mesh/names/generations.test.ts'],
    "state: 'drained'",
    '',
  ),
]
