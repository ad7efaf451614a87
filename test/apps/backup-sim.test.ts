// A year of an app's backups under faults: backup-sim/README.md. backup-sim-long.test.ts has many years.

import t from 'tap'
import { runYear } from './backup-sim/year.ts'

t.setTimeout(0)

t.test('nothing automatic destroys the last copy of a backup that is promised', async t => {
  const { violations, lines, counts } = await runYear(1, 200)
  t.strictSame(violations, [], violations[0] ?? 'no violation', { lines })
  t.ok(counts['restored at the end'] >= 5 && counts.restores > 0 && counts.drills > 0, JSON.stringify(counts))
})
