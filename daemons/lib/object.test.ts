import t from 'tap'
import { fieldsIn, jsonIn } from './object.ts'

t.test('only a text that is not JSON gives undefined', t => {
  t.strictSame(['null', '0', '""', '[1]', '{"a":1}'].map(jsonIn), [null, 0, '', [1], { a: 1 }])
  for (const text of ['', '{"a":', 'undefined', '{} x']) t.equal(jsonIn(text), undefined, text)
  t.end()
})

t.test('only an object has fields', t => {
  t.strictSame(fieldsIn('{"a":1}'), { a: 1 })
  for (const text of ['', '{"a":', 'null', '"ab"', '[1]']) t.strictSame(fieldsIn(text), {}, text)
  t.end()
})
