// Larger simulated meshes break no rule, and the simulation finds each planted bug. The seeds are fixed.

import t from 'tap'
import { MESH_BUGS } from '../lib/planted/mesh.ts'
import { runMeshCampaign } from './sim/campaign.ts'
import { importMeshSimulator } from './sim/command.ts'
import { runMesh } from './sim/run.ts'

const PLANTED_SEEDS_MAX = 300

t.test('meshes of 2 to 20 machines', async t => {
  const { last } = runMeshCampaign({ seed: 1 }, seeds => seeds < 60)
  t.strictSame(last.violation, undefined, `npm run sim -- --subject mesh --seed ${last.seed}`)
})

t.test('a mesh of 100 machines', async t => {
  t.strictSame(runMesh({ seed: 1, machines: 100, acts: 6 }).violation, undefined)
})

for (const { name } of MESH_BUGS)
  t.test(`found: ${name}`, async t => {
    const planted = await importMeshSimulator(name)
    const { seed, violation } = planted.runMeshCampaign(
      { seed: 1, machines: 3 },
      seeds => seeds < PLANTED_SEEDS_MAX,
    ).last
    t.ok(violation && violation.checker !== 'exception', `seed ${seed}: ${violation?.message}`)
    t.strictSame(runMesh({ seed, machines: 3 }).violation, undefined, 'that seed passes without the bug')
  })
