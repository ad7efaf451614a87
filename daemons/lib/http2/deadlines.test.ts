import t from 'tap'
import { seededBelow } from '../seeded.ts'
import { Deadlines } from './deadlines.ts'

t.test('one timer expires each item at its time, as a map would', async t => {
  const below = seededBelow(1)
  const model = new Map<number, number>()
  const wrong: string[] = []
  let now = 0
  let timer = Number.POSITIVE_INFINITY
  let expired = 0
  const deadlines = new Deadlines(at => {
    timer = at
  })
  const items = Array.from({ length: 200 }, (_, id) => ({
    dueAt: 0,
    dueSlot: -1,
    expire() {
      if (model.get(id) !== now) wrong.push(`${id} at ${now}`)
      model.delete(id)
      expired++
    },
  }))
  for (; now < 20_000; now++) {
    if (timer <= now) deadlines.advance(now)
    const [set, cleared] = [below(items.length), below(items.length)]
    model.set(set, now + 1 + below(300))
    deadlines.set(items[set], model.get(set))
    model.delete(cleared)
    deadlines.clear(items[cleared])
  }
  t.strictSame(wrong, [])
  t.equal(deadlines.size, model.size)
  t.ok(expired > 2000 && model.values().every(at => at >= now))
})
