// The faults that could leave a half-made release behind or delete a needed one. year.test.ts has all.

import t from 'tap'
import { Year } from './year.ts'

t.test('45 nights of power cuts, broken packages and a machine that stays behind', async t => {
  const year = new Year(t.testdir(), 1)
  await year.live(45, [
    'power cuts',
    'broken package',
    'machine stuck',
    'power cuts',
    'broken package unrehearsed',
  ])
  t.strictSame([...year.broken], [], JSON.stringify(year.counts))
  t.ok(year.counts.cuts > 3 && year.counts.releases > 8)
})
