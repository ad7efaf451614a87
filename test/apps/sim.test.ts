// A few simulated roll-outs. sim-long.test.ts has a thousand, and the planted bugs.

import t from 'tap'
import { runApps } from './sim/run.ts'

t.test('roll-outs under faults keep their promises', async t => {
  for (const seed of [2, 3]) {
    const { finding, endings, faults } = await runApps({ seed, acts: 6 })
    t.strictSame(finding, undefined, `npm run sim -- --subject apps --seed ${seed}`)
    t.ok(endings.includes('ran') && faults.length > 0, `${endings.length} roll-outs, ${faults.length} faults`)
  }
})

t.test('a seed gives the same run', async t => {
  const hashOf = async (seed: number): Promise<string> => (await runApps({ seed, acts: 2 })).traceHash
  const first = await hashOf(3)
  t.equal(await hashOf(3), first)
  t.not(await hashOf(4), first)
})
