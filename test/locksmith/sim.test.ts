// Seed after seed, machines restart for updates while locksmithd dies between any two things that it does.

import t from 'tap'
import { SimCluster } from './sim/cluster.ts'
import { PLANTED } from './sim/planted.ts'

const SEEDS = Number(process.env.ORLOP_SEEDS ?? 15)
/** A planted bug must show within `PLANTED_SEEDS_MAX` seeds. */
const PLANTED_SEEDS_MAX = 200
const STORY_LINES = 40

t.test('no rule is broken', async t => {
  for (let seed = 0; seed < SEEDS; seed++) {
    const cluster = new SimCluster(seed)
    const problems = await cluster.run()
    if (problems.length > 0)
      return t.fail(`seed ${seed}: ${problems[0]}`, { story: cluster.story.slice(-STORY_LINES) })
  }
  t.pass(`${SEEDS} seeds`)
})

for (const [name, decision] of Object.entries(PLANTED))
  t.test(`found: locksmithd that ${name}`, async t => {
    for (let seed = 0; seed < PLANTED_SEEDS_MAX; seed++) {
      const [problem] = await new SimCluster(seed, decision).run()
      if (problem !== undefined) return t.pass(`seed ${seed}: ${problem}`)
    }
    t.fail(`not in ${PLANTED_SEEDS_MAX} seeds`)
  })
