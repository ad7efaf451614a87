import t from 'tap'
import { Comparison } from '../../../test/lib/etcd/mvcc/comparison.ts'

/** `MVCC_SEEDS=1000` makes a longer search. */
const SEEDS = Number(process.env.MVCC_SEEDS ?? 10)

t.test('the store agrees with a naive model', async t => {
  const totals: Record<string, number> = {}
  for (let seed = 1; seed <= SEEDS; seed++) {
    const comparison = new Comparison(seed)
    t.doesNotThrow(() => comparison.run(500), `seed ${seed}`)
    for (const [name, count] of Object.entries(comparison.seen)) totals[name] = (totals[name] ?? 0) + count
  }
  for (const [name, count] of Object.entries(totals)) t.ok(count >= SEEDS, `${name}: ${count}`)
})
