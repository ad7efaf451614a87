import t from 'tap'
import { Random } from '../../sim/world/random.ts'
import { costOf, formatCosts } from './cost.ts'
import { resultOf } from './results.ts'

t.test('a host that drifts between rounds hides no cost', t => {
  const samples = { ours: [80, 800, 8], theirs: [100, 1000, 10] }
  const rate = resultOf('put-1-1', 'req/s', samples)
  t.match(formatCosts([rate]), '| put-1-1 | 3 | 1.25 | 1.25 to 1.25 | **yes**', 'fewer requests cost more')
  t.match(
    formatCosts([resultOf('restart', 'ms', samples)]),
    '| 0.80 | 0.80 to 0.80 | no |',
    'less time does not',
  )
  t.end()
})

t.test('noise decides nothing', t => {
  const noisy = resultOf('get-1-1', 'req/s', { ours: [70, 120, 80], theirs: [100, 100, 100] })
  t.match(formatCosts([noisy]), /\| 1\.14 \|.*undecided/)
  t.match(formatCosts([resultOf('get-1-1', 'req/s', { ours: [1], theirs: [2] })]), /give --rounds/)
  t.end()
})

t.test('the interval holds the true cost 19 times in 20', t => {
  const random = new Random(1)
  const noise = () => Math.exp((random.between(0, 1000) - random.between(0, 1000)) / 4000)
  const trials = 2000
  for (const rounds of [3, 9, 40]) {
    let held = 0
    for (let trial = 0; trial < trials; trial++) {
      const ours = Array.from({ length: rounds }, () => 1.1 * noise())
      const { low, high } = costOf({ unit: 'ms', samples: { ours, theirs: ours.map(noise) } })
      if (low <= 1.1 && 1.1 <= high) held += 1
    }
    t.ok(Math.abs(held / trials - 0.95) < 0.02, `${rounds} rounds: ${held} of ${trials}`)
  }
  t.end()
})
