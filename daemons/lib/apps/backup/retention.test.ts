import t from 'tap'
import { Random } from '../../../../test/lib/random.ts'
import { findPoint, newestFirst, parsePoints, shortName, tagsOf } from './points.ts'
import { expendable, missing, surplus, surplusOf } from './retention.ts'
import { policyOf } from './settings.ts'

const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000]
const START = Date.UTC(2026, 0, 1)
const { keep } = policyOf(undefined, '')

const point = (number, at, more = {}) => ({
  ...{ id: `${number}`, number, generation: 0, revision: 1, cause: 'timer', bytes: 0, isWhole: true, at },
  ...more,
})
const numbers = points => points.map(({ number }) => number)
const without = (points, gone) => points.filter(one => !gone.includes(one))

t.test('a year of backups, pruned daily, leaves a ladder', async t => {
  let points = []
  for (let number = 1; number <= 365 * 96; number++) {
    points.push(point(number, START + (number - 1) * 15 * MINUTE))
    if (number % 96 === 0) points = without(points, surplus(points, keep))
  }
  const ages = points.sort(newestFirst).map(({ at }) => (points[0].at - at) / HOUR)
  t.strictSame(ages.slice(0, 13), [0, 0.25, 0.5, 0.75, 1, 1.25, 1.5, 1.75, 2, 2.25, 2.5, 2.75, 3])
  t.strictSame(
    ages
      .slice(32)
      .map(hours => hours / 24)
      .slice(1),
    [1, 2, 3, 4, 5, 6, 11, 18, 31, 61, 92, 122, 153],
  )
})

t.test('whatever the clocks say, the newest two stay, and so do the last five before deploys', async t => {
  for (let seed = 1; seed <= 300; seed++) {
    const random = new Random(seed)
    const points = Array.from({ length: random.below(40) }, (_, at) =>
      point(at + 1, START + random.below(400) * DAY, {
        generation: random.below(3),
        isWhole: random.chance(0.8),
        cause: random.pick(['timer', 'timer', 'deploy', 'restore', 'move']),
      }),
    )
    const whole = points.filter(({ isWhole }) => isWhole).sort(newestFirst)
    const guards = whole.filter(({ cause }) => cause === 'deploy' || cause === 'restore').slice(0, 5)
    const gone = surplus(points, { hours: 1, days: 0, weeks: 0, months: 0 })
    if (gone.some(one => [...whole.slice(0, 2), ...guards].includes(one))) return t.fail(`seed ${seed}`)
  }
  t.pass('300 histories')
})

t.test('only the quarter-hourly backups are expendable', async t => {
  const points = [0, 15, 30, 45, 60, 75, 90].map((minutes, at) => point(at + 1, START + minutes * MINUTE))
  t.strictSame(surplus(points, keep), [])
  t.strictSame(numbers(expendable(points, keep)), [1, 2, 3, 5])
  t.strictSame(expendable(without(points, expendable(points, keep)), keep), [])
})

const daily = (count, more = {}) =>
  Array.from({ length: count }, (_, at) => point(at + 1, START + at * DAY, more))
const WEEK = { hours: 0, days: 7, weeks: 0, months: 0 }

t.test('the last five backups by hand stay, beside the five before deploys', async t => {
  const points = daily(16).map(one => ({
    ...one,
    cause: one.number > 14 ? 'timer' : one.number % 2 ? 'user' : 'deploy',
  }))
  t.strictSame(numbers(surplus(points, { ...WEEK, days: 1 })), [1, 2, 3, 4])
})

t.test('a damaged backup stays, and takes the place of no sound one', async t => {
  const points = daily(12).map(one => ({ ...one, isDamaged: one.number > 9 }))
  t.strictSame(numbers(surplus(points, WEEK)), [1, 2])
})

t.test("another generation's backups push out none of the same days", async t => {
  const real = daily(7)
  const other = real.map(one => ({ ...one, generation: 2, at: one.at + HOUR }))
  t.strictSame(surplus([...real, ...other], WEEK), [])
})

t.test('wrong dates push out no true backup', async t => {
  const [real, now] = [daily(7), START + 6 * DAY + HOUR]
  for (const wrong of [at => START + (400 + at) * DAY, at => START + at * DAY + MINUTE]) {
    const points = [...real, ...[0, 1, 2, 3, 4].map(at => point(8 + at, wrong(at)))]
    t.strictSame(surplusOf(points, { keep: WEEK, now }), [])
  }
})

t.test('two snapshots of one backup count once', async t => {
  const points = [...daily(3), point(3, START + 2 * DAY, { id: 'twin' })]
  t.strictSame(numbers(surplus(points, { ...WEEK, days: 1 })), [1])
})

t.test('an unfinished backup goes, unless it may be about to be tagged', async t => {
  const points = [
    point(1, START, { isWhole: false }),
    point(2, START),
    point(3, START + DAY, { isWhole: false }),
  ]
  t.strictSame(numbers(surplus(points, keep)), [1])
  t.strictSame(numbers(expendable(points, keep)), [1])
  t.strictSame(numbers(surplus([...points, point(4, START + 2 * DAY, { isWhole: false })], keep)), [1, 3])
})

t.test('a copy takes what the other place lacks and would keep', async t => {
  const offered = [5, 4, 3, 2, 1].map(number => point(number, START + number * DAY))
  const present = [point(5, START + 5 * DAY, { isWhole: false }), point(4, START + 4 * DAY)]
  t.strictSame(numbers(missing(offered, present, { hours: 0, days: 3, weeks: 0, months: 0 })), [5, 3])
})

t.test(
  'only a snapshot that is tagged whole and not repaired counts, in the order of generations',
  async t => {
    const snapshot = (id, number, generation, time, ...tags) => ({
      id,
      time,
      tags: [...tagsOf({ number, generation, revision: 7, cause: 'timer' }).split(','), ...tags],
    })
    const points = parsePoints(
      JSON.stringify([
        snapshot('former home', 13, 0, '2030-01-01T00:00:00.123456789Z', 'whole'),
        snapshot('new home', 13, 2, '2026-01-01T00:00:00Z', 'whole'),
        snapshot('cut off', 14, 2, '2026-01-01T00:15:00Z'),
        snapshot('repaired', 12, 0, '2026-01-01T00:00:00Z', 'whole', 'repaired'),
        { id: "a person's", time: '2026-01-01T00:00:00Z' },
      ]),
    )
    const whole = points.filter(({ isWhole }) => isWhole)
    t.strictSame(points.length, 4)
    t.strictSame(
      whole.map(one => [one.id, shortName(one, whole)]),
      [
        ['new home', '13'],
        ['former home', '13g0'],
      ],
    )
    t.strictSame(
      ['', '13', '13g0', '14'].map(word => findPoint(whole, word)?.id),
      ['new home', 'new home', 'former home', undefined],
    )
  },
)

t.test('a backup that a message names stays', async t => {
  t.strictSame(
    numbers(surplusOf(daily(6), { keep: { ...WEEK, days: 1 }, pinned: ['1', '3g0', undefined] })),
    [2, 4],
  )
})
