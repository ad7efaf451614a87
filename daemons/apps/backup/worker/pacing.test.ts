import t from 'tap'
import { paceAfter } from './pacing.ts'

t.test('an app is frozen only after a pass that has fitted the pause', async t => {
  const cases: [number[], string][] = [
    [[9], 'freeze'],
    [[10], 'again'],
    [[600, 2], 'freeze'],
    [[11, 12], 'again'],
    [[600, 60, 9], 'freeze'],
    [[600, 60, 20], 'again'],
    [[600, 60, 55], 'give up'],
    [[600, 60, 20, 11], 'give up'],
  ]
  for (const [passes, pace] of cases) t.equal(paceAfter(passes, 10), pace, passes.join())
})
