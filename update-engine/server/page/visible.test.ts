import t from 'tap'
import { ask } from './ask.ts'

t.test('a name cannot reverse the sentence around it', async t => {
  const events = [{ name: 'web\u202e1', log: 'שלום\n\u2067x' }]
  t.intercept(globalThis, 'fetch', { value: async () => Response.json({ events }) })
  t.strictSame(await ask('activity'), { events: [{ name: 'web\ufffd1', log: 'שלום\n\ufffdx' }] })
})
