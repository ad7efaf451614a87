// Failover in simulation: many storms, each kind of fault at each step, and the planted mistakes.

import t from 'tap'
import { FAILOVER_BUGS } from '../lib/planted/failover.ts'
import { importPlanted } from '../lib/planted/plant.ts'
import { allRaces, playRace } from './failover-sim/races.ts'
import { runSeed } from './failover-sim/run.ts'

const FIRST = Number(process.env.ORLOP_SEED ?? 1)
const SEEDS = 500

t.setTimeout(0)

t.test('each fault at each step', { timeout: 0 }, async t => {
  const [races, violations] = [await allRaces(), []]
  for (const race of races) violations.push((await playRace(race))?.message ?? [])
  t.strictSame(violations.flat(), [])
  t.ok(races.length > 1_000, `${races.length} races`)
})

t.test(
  `${SEEDS} storms: never two homes, and the app is back when the rules allow`,
  { timeout: 0 },
  async t => {
    const runs = []
    for (let seed = FIRST; seed < FIRST + SEEDS; seed++) runs.push({ seed, ...(await runSeed(seed)) })
    t.strictSame(
      runs.flatMap(({ seed, violation }) => (violation ? `seed ${seed}: ${violation.message}` : [])),
      [],
    )
    // The calm at the end of each run has one.
    const stormy = runs.reduce((sum, { failovers }) => sum + failovers - 1, 0)
    t.ok(stormy > SEEDS / 4, `${stormy} failovers in the storms`)
  },
)

for (const { name, checker, race } of FAILOVER_BUGS)
  t.test(`it finds ${name}`, { timeout: 0 }, async t => {
    const planted = await importPlanted(name, import.meta.resolve('./failover-sim/races.ts'))
    t.equal((await planted.playRace(race))?.checker, checker, race)
  })
