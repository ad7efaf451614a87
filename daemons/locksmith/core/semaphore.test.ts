import t from 'tap'
import { Places } from './places.ts'
import {
  decodeSemaphore,
  encodeSemaphore,
  isHolder,
  lock,
  NEW_SEMAPHORE,
  setMax,
  unlock,
} from './semaphore.ts'

const KEY = '/k'

t.test('the value is the original’s, to the byte', t => {
  t.equal(encodeSemaphore(NEW_SEMAPHORE), '{"semaphore":1,"max":1,"holders":null}')
  const held = lock(NEW_SEMAPHORE, 'b')
  t.equal(encodeSemaphore(held), '{"semaphore":0,"max":1,"holders":["b"]}')
  const wide = lock(setMax(held, 3), 'a')
  t.equal(encodeSemaphore(wide), '{"semaphore":1,"max":3,"holders":["a","b"]}')
  t.equal(encodeSemaphore(setMax(wide, 1)), '{"semaphore":-1,"max":1,"holders":["a","b"]}')
  const free = unlock(unlock(wide, 'a'), 'b')
  t.equal(encodeSemaphore(free), '{"semaphore":3,"max":3,"holders":[]}', 'empty, and not null, as Go has it')
  t.equal(
    encodeSemaphore(lock(NEW_SEMAPHORE, '<&>')),
    '{"semaphore":0,"max":1,"holders":["\\u003c\\u0026\\u003e"]}',
  )
  for (const state of [NEW_SEMAPHORE, held, wide, free])
    t.strictSame(decodeSemaphore(encodeSemaphore(state), KEY), state)
  t.end()
})

t.test('who does not get it, in the original’s words', t => {
  const held = lock(NEW_SEMAPHORE, 'a')
  t.throws(() => lock(held, 'b'), { message: 'semaphore is at 0' })
  t.throws(() => lock(held, 'a'), { message: 'semaphore is at 0' }, 'places are looked at first')
  t.throws(() => lock(setMax(held, 2), 'a'), { message: 'holder exists' })
  t.throws(() => lock(setMax(held, 0), 'b'), { message: 'semaphore is at -1' })
  t.throws(() => unlock(held, 'b'), { message: 'holder does not exist' })
  t.ok(isHolder(held, 'a'))
  t.notOk(isHolder(NEW_SEMAPHORE, 'a'))
  t.end()
})

t.test('what is not a lock is named with its key', t => {
  for (const text of [
    '',
    '1',
    'null',
    '[]',
    '{"max":"1"}',
    '{"semaphore":0.5}',
    '{"holders":[1]}',
    '{"holders":"a"}',
  ])
    t.throws(() => decodeSemaphore(text, KEY), /^\/k is not a valid reboot lock/, text)
  t.strictSame(decodeSemaphore('{}', KEY), { semaphore: 0, max: 0, holders: null })
  t.end()
})

t.test('keys', t => {
  const folder = '/coreos.com/updateengine/rebootlock'
  t.equal(new Places('').semaphore, `${folder}/semaphore`)
  t.equal(new Places('a b/c*').semaphore, `${folder}/groups/a+b%2Fc%2A/semaphore`)
  t.equal(new Places('web').since('m'), `${folder}/groups/web/since/m`)
  t.equal(new Places('web').failure('1.5.0'), `${folder}/failed/1.5.0`, 'one list for all groups')
  t.end()
})
