// Ids convert the same way whatever was converted before.

import t from 'tap'
import { seeded } from '#lib/seeded.ts'
import { RECENT_MAX, wordsOfHalves, wordsOfId } from './ids.ts'

t.test('ids that share a half convert as BigInt does, remembered or forgotten', async t => {
  const random = seeded(1)
  const halves = [0, 1, 0xf, 0x1000, 0x7fffffff, 0x80000000, 0xffffffff]
  t.ok(halves.length ** 2 > 2 * RECENT_MAX, 'there are more ids than are remembered')
  const pick = () => halves[Math.floor(random() * halves.length)]!
  const wrong = []
  for (let round = 0; round < 5000; round++) {
    const [high, low] = [pick(), pick()]
    const id = high + low === 0 ? '' : ((BigInt(high) << 32n) | BigInt(low)).toString(16)
    const found = random() < 0.5 ? wordsOfId(id) : wordsOfHalves(high, low)
    if (found.id !== id || found.high !== high || found.low !== low) wrong.push({ id, found })
  }
  t.strictSame(wrong, [])
})

t.test('an id written with zeros before it does not change how others read it', async t => {
  t.match(wordsOfId('00abc'), { high: 0, low: 0xabc })
  t.equal(wordsOfHalves(0, 0xabc).id, 'abc')
})
