import t from 'tap'
import { stateLines, versionLines } from './series.ts'

const times = ['2026-12-22T12:00:00Z', '2026-12-22T13:00:00Z']
const series = counts => Object.entries(counts).map(([name, all]) => ({ name, counts: all }))

t.test('versions stand in their order, small ones together', async t => {
  const few = versionLines({ times, series: series({ '0.9.0': [9, 1], '0.10.0': [0, 8] }) })
  t.strictSame(few.times, [1_797_940_800, 1_797_944_400])
  t.strictSame(
    few.lines.map(({ name }) => name),
    ['0.10.0', '0.9.0'],
  )
  const many = Object.fromEntries([1, 2, 3, 4, 5, 6].map(n => [`0.${n}.0`, [n, n]]))
  const { lines } = versionLines({ times, series: series(many) })
  t.strictSame(
    lines.map(({ name, counts }) => [name, counts[0]]),
    [
      ['0.6.0', 6],
      ['0.5.0', 5],
      ['0.4.0', 4],
      ['0.3.0', 3],
      ['others', 3],
    ],
  )
  const summed = versionLines({ times, series: series({ others: [1, 2], '0.1.0': [5, 5] }) })
  t.strictSame(
    summed.lines.map(({ name, counts }) => [name, counts[1]]),
    [
      ['0.1.0', 5],
      ['others', 2],
    ],
    'what the server has summed up stays so',
  )
})

t.test('states that move are one line', async t => {
  const states = { current: [900, 901], offered: [1, 0], downloading: [2, 3], failed: [0, 1] }
  const { lines } = stateLines({ times, series: series(states) })
  t.strictSame(
    lines.map(({ name, counts }) => [name, counts]),
    [
      ['updating', [3, 3]],
      ['failed', [0, 1]],
      ['silent', [0, 0]],
    ],
  )
})
