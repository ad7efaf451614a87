import t from 'tap'
import { dueIn, everyOf } from './schedule.ts'

const MINUTE = 60_000
const FAILED = { generation: 0, triedAt: 0, tookMs: 0, failures: 1, pauses: 'it is on xfs' }

t.test('a try that has frozen the app in vain is repeated after an hour, and any other soon', async t => {
  const everyMs = everyOf({}, FAILED, MINUTE)
  t.equal(dueIn(FAILED, everyMs, MINUTE, 0, true), 60 * MINUTE)
  t.equal(dueIn(FAILED, everyMs, MINUTE, 0), MINUTE)
})
