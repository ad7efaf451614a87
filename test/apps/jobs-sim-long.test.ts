// Jobs in simulation: each kind of blow at each step, and many storms. ORLOP_SEED gives other storms.

import t from 'tap'
import { blowAtStep, storm } from './jobs-sim/storms.ts'

const FIRST = Number(process.env.ORLOP_SEED ?? 1)
const SEEDS = 60

t.setTimeout(0)

t.test('each blow at each step of two runs', { timeout: 0 }, async t => {
  for (const blow of ['killed', 'killed after', 'paused', 'crashed']) {
    const mistakes = []
    for (let found = await blowAtStep(1, blow); found; found = await blowAtStep(mistakes.length + 1, blow))
      mistakes.push(found)
    t.strictSame(mistakes, Array(10).fill([]), `${blow} at each of ${mistakes.length} steps`)
  }
})

t.test('storms', { timeout: 0 }, async t => {
  const [states, faults] = [[], []]
  for (let seed = FIRST; seed < FIRST + SEEDS; seed++) {
    const { mistakes, jobs } = await storm(seed)
    if (mistakes.length > 0) t.fail(`seed ${seed}: ${mistakes.join('; ')}`)
    states.push(...jobs.accounts.values().map(({ state }) => state))
    faults.push(...jobs.world.faults)
  }
  const counts = Object.entries(Object.groupBy(states, state => state)).map(
    ([state, { length }]) => `${length} ${state}`,
  )
  t.strictSame(
    [...new Set(states)].sort(),
    ['failed', 'lost', 'missed', 'skipped', 'succeeded'],
    `${faults.length} faults: ${counts.join(', ')}`,
  )
})
