// Each removal from a repository of backups passes one decision (docs/protocols/apps-backup.md, "Removals").

import t from 'tap'
import { listSources } from './sources.ts'

const BACKUP = 'daemons/apps/backup/'
/** By a way to remove something, the one file that may use it. */
const WAYS: [RegExp, string][] = [
  [/\['(forget|prune)'/, 'restic/host/repository.ts'],
  [/\['repair', '(?!snapshots', '--dry-run')/, 'host/remover.ts'],
  [/(?<!remover)\.(forget|retag)\(/, 'host/remover.ts'],
  [/shelf\.remove\(/, 'host/remover.ts'],
]

t.test('only the remover forgets, prunes, repairs or deletes', async t => {
  const sources = (await listSources()).filter(
    ({ path }) => path.startsWith(BACKUP) && !/\.(test\.ts|md)$/.test(path),
  )
  for (const [way, file] of WAYS)
    t.strictSame(
      sources.flatMap(({ path, text }) => (way.test(text) ? path : [])),
      [BACKUP + file],
      `${way}`,
    )
})
