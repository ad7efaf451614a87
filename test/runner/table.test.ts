import { join } from 'node:path'
import t from 'tap'
import { fitting } from './choose.ts'
import { findTests, tierOf } from './discover.ts'

/** `.ci/run` is stopped after 59 minutes. On a slow host `npm test` takes 14, and the three machines twice their time. */
const CI_MINUTES_MAX = 38
const CI_LANES = 2

t.test('the files of test:ci fit into the time of CI', async t => {
  // By the table's estimates, since a new record from a busy host must not fail this.
  const files = (await findTests(join(import.meta.dirname, '../..'))).filter(file => tierOf(file) === 'ci')
  const fit = fitting(files, CI_MINUTES_MAX * 60, CI_LANES)
  const over = files.filter(file => !fit.includes(file)).length
  t.ok(fit.length > 0)
  t.equal(
    over,
    0,
    "no file is over the limit; to make room, give some the tier 'long' in test/runner/table.ts",
  )
})
