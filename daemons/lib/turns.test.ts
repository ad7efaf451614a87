import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { KeyedTurns, Turns } from './turns.ts'

t.test('a task waits for the one before, and runs even if that fails', async t => {
  const [turns, keyed] = [new Turns(), new KeyedTurns()]
  for (const take of [task => turns.take(task), task => keyed.take('a', task)]) {
    const gate = Promise.withResolvers()
    const first = take(() => gate.promise)
    const second = take(async () => 'ran')
    t.equal(await Promise.race([second, setImmediate('waits')]), 'waits')
    gate.reject(new Error('broken'))
    await t.rejects(first, /broken/)
    t.equal(await second, 'ran')
  }
})

t.test('a key is busy until its last task ends, and holds up no other key', async t => {
  const turns = new KeyedTurns()
  const gate = Promise.withResolvers()
  const first = turns.take('a', async () => {})
  const last = turns.take('a', () => gate.promise)
  await first
  await turns.take('b', async () => {})
  t.strictSame([turns.isBusy('a'), turns.isBusy('b')], [true, false])
  gate.reject(new Error('broken'))
  await t.rejects(last, /broken/)
  t.equal(turns.isBusy('a'), false)
})
