// The seeds are fixed, so that only the code varies between runs. ORLOP_SIM_SEED=any takes others.

import t from 'tap'
import { APPS_BUGS } from '../lib/planted/apps.ts'
import { runCampaign } from './sim/command.ts'
import { describeTotals } from './sim/report.ts'

const ROLLOUTS_MIN = 1_000
/** The search for a planted bug ends after so many roll-outs. */
const SEARCH_MAX = 1_000

// The counts bound each search and the runner bounds this file.
t.setTimeout(0)

t.test(`${ROLLOUTS_MIN} roll-outs`, async t => {
  const seed = process.env.ORLOP_SIM_SEED === 'any' ? Math.floor(Math.random() * 2 ** 31) : 1
  const totals = await runCampaign({ seed }, ({ rollouts }) => rollouts < ROLLOUTS_MIN)
  t.strictSame(
    totals.violation,
    null,
    `npm run sim -- --subject apps --seed ${totals.violation?.seed ?? seed}`,
  )
  const unseen = Object.entries({ ...totals.faults, ...totals.endings }).filter(([, count]) => count === 0)
  t.strictSame(unseen, [], 'every fault and every ending was seen')
  for (const line of describeTotals(totals, process.uptime())) t.comment(line)
})

t.test('every planted bug is found', async t => {
  for (const { name, seed, checkers } of APPS_BUGS) {
    const { violation } = await runCampaign({ seed, planted: name }, ({ rollouts }) => rollouts < SEARCH_MAX)
    t.ok(checkers.includes(violation?.checker ?? ''), `${name}: ${violation?.checker}: ${violation?.message}`)
  }
})
