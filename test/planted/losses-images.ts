import { edits, type Mistake } from '../lib/planted/bug.ts'

const UPDATE = 'lib/apps/auto-update/update'

function mistake(name: string, file: string, from: string, to: string, grep: string): Mistake {
  return {
    name: `auto-update: ${name}`,
    test: 'test/apps/auto-update-held.test.ts',
    edits: edits(`daemons/${file}.ts`, [from, to]),
    grep,
  }
}

/** Mistakes by which an image that nobody has looked at meets data that it may damage, without a way back. */
export const IMAGES_LOSSES: readonly Mistake[] = [
  mistake('a major version is crossed', UPDATE, 'if (major !== undefined) return major', '', 'PostgreSQL'),
  mistake('a database on NFS crosses one', UPDATE, 'keepsFiles || reachesData', 'reachesData', 'what else'),
  mistake('no backup comes first', UPDATE, 'needsPoint: true', 'needsPoint: false', 'PostgreSQL'),
  mistake(
    'backups may be off',
    'lib/apps/auto-update/standing',
    '!hasBackups(app.name)',
    'false',
    'what else',
  ),
  mistake(
    'the client of a database has no data',
    'lib/apps/plan/auto-update',
    'reached.add(other)',
    'void other',
    'what else',
  ),
  mistake(
    'a missing backup is passed over',
    'lib/apps/rollout/next',
    'task.point === undefined &&',
    'false &&',
    'without its backup',
  ),
  mistake(
    'a failed image returns under another digest',
    'lib/apps/rollout/tried',
    '.digest, id]',
    '.digest]',
    'broken image',
  ),
  mistake(
    'a rollback before the mark is forgotten',
    'lib/apps/rollout/tried',
    '[...left, target]',
    '[target]',
    'rolled back',
  ),
  mistake("a person's revision is dropped", 'apps/store/codec', ', head.byHand]', ']', 'last revision'),
  mistake(
    'the alert is cut before its restore',
    'lib/troubles/apps',
    'SUMMARY_LENGTH_MAX = 174',
    'SUMMARY_LENGTH_MAX = 300',
    'without its backup',
  ),
]
