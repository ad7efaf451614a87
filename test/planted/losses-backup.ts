import { edits, type Mistake } from '../lib/planted/bug.ts'
import { FOLLOW_LOSSES } from './losses-follow.ts'

const RETENTION = 'daemons/lib/apps/backup/retention'
const REPLACE = 'daemons/apps/data/host/replace'
const CHORES = 'daemons/apps/data/replacement'
const TRANSFER = 'daemons/lib/apps/rollout/transfer'
const SIMULATION = 'test/apps/transfer-sim'
const HOST = 'daemons/apps/backup/host'
const DRILL = 'daemons/lib/apps/backup/drill'
const BEFORE = 'test/apps/backup-before'
const PROBE = 'daemons/apps/backup/probe/attempts'
const YEAR = 'test/apps/backup-sim'

function mistake(name: string, file: string, test: string, from: string, to: string): Mistake {
  return { name, test: `${test}.test.ts`, edits: edits(`${file}.ts`, [from, to]) }
}

/** Mistakes that forget a backup that is needed, or lose data in a restore or a move. */
export const BACKUP_LOSSES: readonly Mistake[] = [
  ...FOLLOW_LOSSES,
  mistake(
    'a check forgets damaged backups',
    `${HOST}/remover`,
    YEAR,
    "repository.retag(points, '--add', [tag])",
    'repository.forget(points)',
  ),
  mistake(
    'backups are pruned under a reader',
    'daemons/lib/apps/backup/removal',
    YEAR,
    'if (isRead)',
    'if (false)',
  ),
  mistake(
    'a full disk forgets backups',
    `${HOST}/keeper`,
    YEAR,
    '    const fate = ',
    '    await this.#places.own(app).forget((await this.#places.own(app).points()).slice(2))\n    const fate = ',
  ),
  mistake(
    "an intruder's backup is recovered",
    `${HOST}/recover-source`,
    BEFORE,
    '  return earlier\n',
    '  return points\n',
  ),
  mistake(
    'a backup that the plan has not shown is recovered',
    `${HOST}/recover-before`,
    BEFORE,
    'request.digest !== body.digest',
    'false',
  ),
  mistake(
    'any failure counts as protection',
    PROBE,
    PROBE,
    "=== FORBIDDEN && fieldOf(answer, 'Code') === 'AccessDenied'",
    '>= 300',
  ),
  mistake('a drill becomes real with its old data', DRILL, YEAR, 'nameOf(newest) !== point', 'false'),
  mistake(
    "a drill's backups go off-site",
    DRILL,
    YEAR,
    'return Object.hasOwn(drill, app) &&',
    'return false &&',
  ),
  mistake(
    'a former backup machine deletes its repository although the copy failed',
    'daemons/lib/apps/backup/removal',
    'test/apps/backup-removals',
    'const why = objectionTo(removal)',
    "const why = removal.kind === 'handed over' ? undefined : objectionTo(removal)",
  ),
  mistake(
    'a restore swaps the data under a running container',
    `${HOST}/transfers`,
    'test/apps/backup-transfers',
    '    await this.#untilEnded(name)\n',
    '',
  ),
  mistake(
    "a later restore's backup vouches for old data",
    `${HOST}/old-data`,
    'test/apps/backup-transfers',
    'one.generation === generation',
    'one.generation >= generation',
  ),
  mistake(
    'two backups that cannot be compared count as equal',
    'daemons/apps/backup/worker/host/unpack',
    'test/apps/backup-restic',
    'id]).catch(() => undefined)',
    'id]).catch(() => [])',
  ),
  mistake('the newest backups can be forgotten', RETENTION, RETENTION, 'NEWEST_KEPT = 2', 'NEWEST_KEPT = 0'),
  mistake(
    'backups are ordered by the clock',
    'daemons/lib/apps/backup/points',
    RETENTION,
    'b.generation - a.generation || b.number - a.number',
    'b.at - a.at',
  ),
  mistake(
    'a repaired backup counts as whole',
    'daemons/lib/apps/backup/points',
    RETENTION,
    '!isRepaired',
    'true',
  ),
  mistake(
    'a service starts during a swap',
    'daemons/apps/data/host/data',
    REPLACE,
    'swappingIn !== undefined',
    'false',
  ),
  mistake('half of a backup takes the place', REPLACE, REPLACE, ' || unpacked.made === undefined', ''),
  mistake('old data is deleted without a backup', CHORES, REPLACE, 'old.isHeld && ', ''),
  mistake(
    'old data is deleted before the new has a backup',
    CHORES,
    REPLACE,
    'pointGeneration >= generation',
    'true',
  ),
  mistake(
    'the backup of an earlier try holds old data',
    REPLACE,
    REPLACE,
    'ledger.savedIn === generation',
    'ledger.savedIn !== undefined',
  ),
  mistake(
    'a move takes its last backup while the service runs',
    TRANSFER,
    SIMULATION,
    'units.length > 0',
    'false',
  ),
  mistake(
    'a move goes on without its last backup',
    TRANSFER,
    SIMULATION,
    "kind === 'restore' && step === 'save'",
    "step === 'save'",
  ),
  mistake(
    'a restore is turned back during its swap',
    'daemons/lib/apps/rollout/begin',
    SIMULATION,
    '!isPastReturn(head) && ',
    '',
  ),
  mistake(
    'an older leader reads a transfer',
    'daemons/apps/store/codec',
    SIMULATION,
    'TRANSFER_FORMAT = 2',
    'TRANSFER_FORMAT = 1',
  ),
  mistake(
    "a restore's test mounts the real volume",
    'daemons/apps/backup/trial',
    'daemons/apps/backup/trial',
    "{ Type: 'volume', Target }",
    'mount',
  ),
]
