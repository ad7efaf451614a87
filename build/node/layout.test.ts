import t from 'tap'
import { dueVersion } from './layout.ts'

type Row = [version: string, day: number, security?: true]
const timeOf = (day: number): number => Date.UTC(2027, 0, 1 + day)

/** Looks every night from 26.0.0 on, and returns each release that is taken with its day. */
function taken(...rows: Row[]): string[] {
  const steps: string[] = []
  let from = '26.0.0'
  for (let today = 0; today < 40; today++) {
    const listed = [['26.0.0', 0] as Row, ...rows.filter(([, day]) => day <= today)].map(
      ([version, day, security = false]) => ({
        version: `v${version}`,
        date: new Date(timeOf(day)).toISOString().slice(0, 10),
        security,
      }),
    )
    const due = dueVersion(JSON.stringify(listed), from, 'index', timeOf(today))
    if (due !== undefined) steps.push(`${due} on ${today}`)
    from = due ?? from
  }
  return steps
}

t.test('a security release is due at once, an unmarked one after five days, another line never', async t => {
  t.strictSame(taken(['26.1.0', 1], ['26.1.1', 10, true], ['26.2.0', 10], ['28.0.0', 11, true]), [
    '26.1.0 on 6',
    '26.1.1 on 10',
    '26.2.0 on 15',
  ])
})

t.test('a release that is patched within those days is left out', async t => {
  t.strictSame(taken(['26.1.0', 1], ['26.1.1', 3]), ['26.1.1 on 8'])
})

t.test('releases in quick succession hold none of them up for ever', async t => {
  const days = Array.from({ length: 10 }, (_, at) => at)
  t.strictSame(taken(...days.map((at): Row => [`26.${at + 1}.0`, 4 * at])).slice(0, 2), [
    '26.1.0 on 5',
    '26.2.0 on 9',
  ])
  t.strictSame(taken(...days.map((at): Row => [`26.1.${at}`, 4 * at])).slice(0, 2), [
    '26.1.0 on 14',
    '26.1.1 on 18',
  ])
})

t.test('a release without a date does not wait', async t => {
  t.equal(dueVersion('[{"version":"v26.1.0"}]', '26.0.0', 'index', 0), '26.1.0')
})
