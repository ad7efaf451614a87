import t from 'tap'
import { shrinkOf } from './shrinking.ts'

const [MINUTE, MEGA] = [60_000, 1_000_000]
const record = (bytes: number, more = {}) => ({
  generation: 0,
  last: { number: 4, generation: 0 },
  sizes: { db: bytes },
  ...more,
})
const shrink = (old, bytes: number, days = 0) => shrinkOf(old, { db: bytes }, days * 1440 * MINUTE, MINUTE)

t.test('data that loses most of its size is noted, and small data only if it becomes empty', async t => {
  t.equal(shrink(record(900 * MEGA), 40 * MEGA).why, 'db had 900 MB in backup 4, and has 40 MB now')
  t.equal(shrink(record(4096), 0).point, '4g0')
  for (const [before, after] of [
    [900 * MEGA, 500 * MEGA],
    [MEGA, 4096],
    [0, 0],
  ])
    t.equal(shrink(record(before), after), undefined)
  t.equal(shrinkOf(record(900 * MEGA), {}, 0, MINUTE), undefined, 'data that is skipped has not shrunk')
})

t.test('the note lasts until the data is back, is restored, or a week has passed', async t => {
  const shrunk = shrink(record(900 * MEGA), 0)
  const later = record(0, { shrunk })
  t.equal(shrink(later, MEGA, 6), shrunk)
  t.strictSame(
    [shrink(later, MEGA, 7), shrink(later, 800 * MEGA), shrink({ ...later, generation: 2 }, 0)],
    Array(3).fill(undefined),
  )
})
