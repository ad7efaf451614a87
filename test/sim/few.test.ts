// A few seeds of the simulations whose own files are too long for `npm test`.

import t from 'tap'
import { runFleet } from '../fleet/sim/run.ts'
import { SimCluster } from '../locksmith/sim/cluster.ts'
import { runSeed } from './run.ts'
import { SUBJECTS } from './subjects.ts'

const SEEDS = [1, 2]

t.test('etcd', async t => {
  for (const seed of SEEDS)
    for (const name of ['member', 'wal'])
      t.equal(
        runSeed({ seed, subject: SUBJECTS[name] }).violation,
        undefined,
        `npm run sim -- --subject ${name} --seed ${seed}`,
      )
})

t.test('fleet', async t => {
  for (const seed of SEEDS)
    t.equal((await runFleet({ seed })).finding, undefined, `npm run sim -- --subject fleet --seed ${seed}`)
})

t.test('locksmith', async t => {
  for (const seed of SEEDS) t.strictSame(await new SimCluster(seed).run(), [], `seed ${seed}`)
})
