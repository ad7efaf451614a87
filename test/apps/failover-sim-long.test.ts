// Failover in simulation: each kind of fault at each step, many storms, and the planted mistakes.

import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import t from 'tap'
import { FAILOVER_BUGS } from '../lib/planted/failover.ts'
import { importPlanted } from '../lib/planted/plant.ts'

const FIRST = Number(process.env.ORLOP_SEED ?? 1)
const SEEDS = 2_000
/** Most storms also take the quorum or the backup machine away, so only about one in seven gets to a failover. */
const FAILOVERS_MIN = 200

/** `both` runs two halves side by side, and adds them up. */
async function both(kind: string, ...halves: number[][]) {
  const main = `${import.meta.dirname}/failover-sim/main.ts`
  const run = (numbers: number[]) =>
    promisify(execFile)(process.execPath, [main, kind, ...numbers.map(String)], { maxBuffer: 2 ** 26 })
  const [a, b] = (await Promise.all(halves.map(run))).map(({ stdout }) => JSON.parse(stdout))
  return {
    runs: a.runs + b.runs,
    failovers: a.failovers + b.failovers,
    violations: [...a.violations, ...b.violations],
  }
}

t.setTimeout(0)

t.test('each fault at each step', { timeout: 0 }, async t => {
  const { runs, violations } = await both('races', [0, 2], [1, 2])
  t.strictSame(violations, [])
  t.ok(runs > 1_000, `${runs} races`)
})

t.test('storms: never two homes, and the app is back when the rules allow', { timeout: 0 }, async t => {
  const { runs, failovers, violations } = await both(
    'storms',
    [FIRST, SEEDS / 2],
    [FIRST + SEEDS / 2, SEEDS / 2],
  )
  t.strictSame(violations, [])
  t.ok(failovers > FAILOVERS_MIN, `${failovers} failovers in ${runs} storms`)
})

for (const { name, checker, race } of FAILOVER_BUGS)
  t.test(`it finds ${name}`, { timeout: 0 }, async t => {
    const planted = await importPlanted(name, import.meta.resolve('./failover-sim/races.ts'))
    t.equal((await planted.playRace(race))?.checker, checker, race)
  })
