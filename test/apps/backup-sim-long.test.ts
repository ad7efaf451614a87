// Many years of an app's backups under faults: backup-sim/README.md. ORLOP_SEED names the first year.

import t from 'tap'
import { runYear } from './backup-sim/year.ts'

const YEARS = 40
const first = Number(process.env.ORLOP_SEED ?? 1)

t.setTimeout(0)

t.test(`${YEARS} years`, { timeout: 0 }, async t => {
  const sums: Record<string, number> = {}
  for (let seed = first; seed < first + YEARS && t.passing(); seed++) {
    const { violations, lines, counts } = await runYear(seed)
    t.strictSame(violations, [], `seed ${seed}`, { lines })
    for (const [what, count] of Object.entries(counts)) sums[what] = (sums[what] ?? 0) + count
  }
  const faults = Object.entries(sums).filter(([what]) => what.startsWith('fault: '))
  t.equal(faults.length, 14, 'each kind of fault has happened')
  t.comment(`${faults.reduce((sum, [, count]) => sum + count, 0)} faults: ${JSON.stringify(sums)}`)
})
