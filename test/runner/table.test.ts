import { join } from 'node:path'
import t from 'tap'
import { findTests, tierOf } from './discover.ts'
import { CI_SECONDS } from './table-ci.ts'

/** `.ci/run` is stopped after 59 minutes. The rest is for a host that is slower still. */
const CI_MINUTES_MAX = 50
const CI_LANES = 2
/** A slow host needs so many times the estimates for `npm test`, its installation and its build. */
const SLOW_PACE = 2

// Without the record, since a new line from a busy host must not fail these tests.
const files = await findTests(join(import.meta.dirname, '../..'))
const inTiers = (...tiers) => files.filter(file => tiers.includes(tierOf(file)))

t.test('test:ci runs the files of table-ci.ts, and no others', async t => {
  t.strictSame(
    inTiers('ci').map(({ path }) => path),
    Object.keys(CI_SECONDS).sort(),
  )
})

t.test('npm test and test:ci fit into the time of CI on a slow host', async t => {
  const share = ({ listed }) => (listed?.needs === 'machines' ? 1 : 1 / CI_LANES)
  const seconds = [
    ...inTiers('unit', 'quick').map(file => file.seconds * SLOW_PACE * share(file)),
    ...inTiers('ci').map(file => CI_SECONDS[file.path] * share(file)),
  ].reduce((sum, one) => sum + one)
  t.ok(
    seconds <= CI_MINUTES_MAX * 60,
    `${Math.round(seconds)} s are at most ${CI_MINUTES_MAX} minutes; to make room, take a file out of test/runner/table-ci.ts`,
  )
})
