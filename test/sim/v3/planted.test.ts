// Each planted bug of v3 must be found, by a checker that is about it. TAP_GREP=/NAME/ tries one of them.

import t from 'tap'
import { V3_BUGS } from '../../lib/planted/etcd-v3.ts'
import { importSimulator } from '../planted.ts'
import { replayCommand } from '../report.ts'

/** The recorded seed finds its bug at once. After a change of the product, the search goes on for so many. */
const SEEDS_MAX = 100

t.setTimeout(0)

for (const { name, seed, checkers } of V3_BUGS)
  t.test(name, async t => {
    const { runCampaign } = await importSimulator(name)
    const asked = { subject: 'v3', events: undefined, planted: name }
    const { seeds, violation: run } = runCampaign({
      ...asked,
      firstSeed: seed,
      clock: () => performance.now() / 1000,
      goesOn: ({ seeds }) => seeds < SEEDS_MAX,
    })
    const { checker = 'no checker', message } = run?.violation ?? {}
    const replay = replayCommand(run?.seed ?? seed, asked)
    t.ok(checkers.includes(checker), `found by ${checker} in ${seeds} runs`, { message, checkers, replay })
  })
