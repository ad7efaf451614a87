import t from 'tap'
import { readPolicy } from './policy.ts'
import { DEFAULT_POLICY } from './rollout/model.ts'
import { describeDays, readDays } from './rollout/window.ts'

const window = { days: [1], from: '09:00', to: '17:00', timeZone: 'UTC' }
const daysOf = days => readPolicy({ ...DEFAULT_POLICY, window: { ...window, days } }).window.days

t.test('days are numbers, names, ranges and lists', t => {
  t.strictSame(daysOf('Mon-Fri'), [1, 2, 3, 4, 5])
  t.strictSame(daysOf('Sat,Sun'), [0, 6])
  t.strictSame(daysOf(' friday – MON , Wed'), [0, 1, 3, 5, 6])
  t.strictSame(daysOf(['Tue-Wed', 0, 'Tue']), [0, 2, 3])
  for (const days of ['', 'Mon-', 'Mo', 'Mon Fri', 'Mon-Wed-Fri', 'Sat,', ['Fry']])
    t.throws(() => daysOf(days), /window: days(\[0\])?: invalid day ".*"; write days as Mon-Fri/)
  for (const days of [[], [7], 1, null]) t.throws(() => daysOf(days), /days/)
  t.end()
})

t.test('every set of days is described so that it reads back', t => {
  t.strictSame([[1, 2, 3, 4, 5], [0, 6], [3]].map(describeDays), ['Mon-Fri', 'Sat, Sun', 'Wed'])
  const sets = Array.from({ length: 127 }, (_, at) =>
    [0, 1, 2, 3, 4, 5, 6].filter(day => (at + 1) & (1 << day)),
  )
  t.strictSame(
    sets.map(days => readDays(describeDays(days), 'days')),
    sets,
  )
  t.end()
})

t.test('a misspelt key is refused at any depth, with the nearest name', t => {
  const cases = {
    concurrentMax: { concurentMax: 1 },
    failures: { limit: { failurs: 1, ratio: 0 } },
    soakMinutes: { stages: [{ permyriad: 10_000, soakMinute: 0 }] },
    timeZone: { window: { ...window, timezone: 'UTC' } },
    minutes: { periodLimit: { machines: 1, minuts: 1 } },
  }
  for (const [meant, change] of Object.entries(cases))
    t.throws(() => readPolicy({ ...DEFAULT_POLICY, ...change }), new RegExp(`did you mean "${meant}"`))
  t.end()
})
