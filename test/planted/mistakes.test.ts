// Each planted mistake must make its test fail. TAP_GREP=/NAME/ tries one of them.

import t from 'tap'
import { edits } from '../lib/planted/bug.ts'
import { MISTAKES } from '../lib/planted/plant.ts'
import { tryMistake } from './trial.ts'

t.test('only a failed assertion counts as found', async t => {
  const file = 'update-engine/files/range.ts'
  const test = 'update-engine/files/range.test.ts'
  const from = 'export function '
  const verdictOf = async (from: string, to: string, other = {}) =>
    (await tryMistake({ name: 'sample', edits: edits(file, [from, to]), test, ...other })).verdict
  t.equal(await verdictOf('no such text', ''), 'does not apply')
  t.equal(await verdictOf(from, `) ${from}`), 'does not load')
  t.equal(await verdictOf(from, `noSuchName(); ${from}`), 'does not load')
  t.equal(await verdictOf(from, ` ${from}`), 'survived')
  t.equal(await verdictOf(from, from, { test: 'update-engine/agent/reason.test.ts' }), 'never loaded')
})

for (const mistake of MISTAKES)
  t.test(mistake.name, async t => {
    const { verdict, detail } = await tryMistake(mistake)
    t.equal(verdict, 'found', `${mistake.test}: ${verdict === 'found' ? detail : verdict}`, { detail })
  })
