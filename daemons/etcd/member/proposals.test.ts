import t from 'tap'
import { Random } from '../../../test/lib/random.ts'
import { Proposals } from './proposals.ts'
import { WINDOW_COMMANDS } from './sessions.ts'

const add = (proposals, startedMs = 0) => proposals.add(new Uint8Array(1), undefined, () => {}, startedMs)

t.test('proposals leave in any order, and the rest stay in theirs', async t => {
  const random = new Random(1)
  const proposals = new Proposals()
  const model = new Set()
  const wrong = []
  for (let step = 0; step < 5000; step++) {
    // The number that wait swells and shrinks, so that the ring grows while it is wrapped.
    if (random.chance(step % 1000 < 500 ? 0.7 : 0.2)) model.add(add(proposals, step).sequence)
    else if (random.chance(0.5)) {
      const sequence = proposals.nextSequence - random.below(100)
      if ((proposals.take(sequence) !== undefined) !== model.delete(sequence)) wrong.push(step)
    } else {
      const [oldest] = model
      if (proposals.takeOlder(step)?.sequence !== oldest) wrong.push(step)
      model.delete(oldest)
    }
    const waiting = Array.from(proposals.all(), ({ sequence }) => sequence)
    if (waiting.join() !== [...model].join() || proposals.count !== model.size) wrong.push(step)
  }
  t.strictSame(wrong, [])
})

t.test('one old proposal keeps the next ones within the window of its session', async t => {
  const proposals = new Proposals()
  const first = add(proposals)
  while (!proposals.isFull) proposals.take(add(proposals).sequence)
  t.equal(proposals.nextSequence, WINDOW_COMMANDS + 1)
  t.equal(proposals.take(first.sequence), first)
  t.equal(proposals.isFull, false)
})
