// A whole update from each mirror of the table that needs no other program. `mirrors-real.test.ts` adds nginx.
import t from 'tap'
import { patience } from '../lib/pace.ts'
import { startMocks } from '../lib/update/habits.ts'
import { makeStock, playTable } from '../lib/update/trial.ts'

t.setTimeout(patience(120_000))

t.test('an update ends well with each mirror', async t => {
  const stock = await makeStock(t)
  await playTable(t, stock, await startMocks(stock))
})
