// Simulated meshes break no rule. The seeds are fixed; sim-long.test.ts has larger meshes, and the planted bugs.

import t from 'tap'
import { runMeshCampaign } from './sim/campaign.ts'
import { runMesh } from './sim/run.ts'

t.test('small meshes break no rule', async t => {
  const { last, faults } = runMeshCampaign({ seed: 1, machines: 4 }, seeds => seeds < 60)
  t.strictSame(last.violation, undefined, `npm run sim -- --subject mesh --machines 4 --seed ${last.seed}`)
  t.strictSame(faults.silent(), [], 'every fault has happened')
})

t.test('a seed repeats its run', async t => {
  const [first, again, other] = [7, 7, 8].map(seed => runMesh({ seed, machines: 3 }).traceHash)
  t.equal(again, first)
  t.not(other, first)
})
