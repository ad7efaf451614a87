// Small clusters under random faults for a few seconds. The whole proof, with disks and clocks that fail, is test/sim.

import t from 'tap'
import { soak } from '../../../test/lib/etcd/raft/soak.ts'
import { RAFT_BUGS } from '../../../test/lib/planted/etcd.ts'
import { importPlanted } from '../../../test/lib/planted/plant.ts'

const SOAK = import.meta.resolve('../../../test/lib/etcd/raft/soak.ts')
const STEPS = 4000

t.test('what the paper promises holds under faults', t => {
  const sum = { applied: 0, leaders: 0, reads: 0, installs: 0, changes: 0 }
  for (let seed = 1; seed <= 60; seed++) {
    const result = soak({ seed, steps: STEPS, changes: seed % 2 === 0 })
    t.equal(result.broken, undefined, `seed ${seed}`)
    sum.applied += result.applied
    sum.leaders += result.leaders
    sum.reads += result.reads
    sum.installs += result.installs
    sum.changes += result.changes
  }
  t.comment(JSON.stringify(sum))
  for (const [what, count] of Object.entries(sum)) t.ok(count > 50, `${count} ${what}`)
  t.end()
})

t.test('a seed repeats its run', t => {
  const options = { seed: 7, steps: STEPS, changes: true }
  t.strictSame(soak(options), soak(options))
  t.end()
})

/** These bugs need a rarer chain of events than a few seconds produce. test/sim finds them. */
const RARE = ['voteTellsNothing']
const SEEDS_MAX = 1000

for (const { name } of RAFT_BUGS.filter(({ name }) => !RARE.includes(name))) {
  t.test(`${name} is found`, async t => {
    const planted = await importPlanted<{ soak: typeof soak }>(name, SOAK)
    let seed = 1
    let broken: string | undefined
    for (; broken === undefined && seed <= SEEDS_MAX; seed++)
      broken = planted.soak({ seed, steps: STEPS, changes: name === 'changesTogether' }).broken
    t.ok(broken, `seed ${seed - 1}: ${broken}`)
  })
}
