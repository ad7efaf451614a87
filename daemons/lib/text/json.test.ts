import t from 'tap'
import { parseJson } from './json.ts'

t.test('gives what JSON.parse gives', async t => {
  for (const text of [
    '{"a":[1,-2.5e3,true,null,"x\\n\\u00e4"],"b":{}}',
    '[]',
    '"1"',
    '\t[-0,\r1E+2,\r\n"\u2028\x7f"]',
    JSON.stringify('a\n"\0'.repeat(5000)),
    '{"__proto__":{"x":1}}',
  ])
    t.strictSame(parseJson(text, 'f'), JSON.parse(text))
  t.strictSame(Object.keys(parseJson('{"__proto__":1}', 'f')), ['__proto__'])
})

t.test('names the lines of a repeated key, however it is spelt', async t => {
  t.throws(() => parseJson('{"a": {\n"add": 1,\n"\\u0061dd": 2}}', 'lab.json'), {
    message: 'lab.json: "add" is there twice (lines 2 and 3)',
  })
  t.strictSame(parseJson('[{"a":1},{"a":2}]', 'f'), [{ a: 1 }, { a: 2 }])
})

t.test('names the place of a mistake, and has limits', async t => {
  t.throws(() => parseJson('{\n  "a": 1,\n}', 'f'), {
    message: 'f is not valid JSON: line 3:1: no comma may stand before }',
  })
  t.throws(() => parseJson('['.repeat(100_000), 'f'), /nested deeper than 64/)
  t.throws(() => parseJson('[1,2,3]', 'f', 3), /has more than 3 values/)
})

t.test('refuses all that JSON.parse refuses, and only LF ends a line', async t => {
  const cases: [string, string][] = [
    ['[\r1,\r\n\v2]', "2:1: a value is wanted, not '\\u000b'"],
    ['[true\u00a0]', "1:6: a comma or ] is wanted, not '\\u00a0'"],
    ['[1 /* one */]', "1:4: a comma or ] is wanted, not '/'"],
    ['[1e]', "1:2: invalid number '1e'"],
    ['[+1]', "1:2: invalid number '+1'"],
    ['"a\rb"', '1:1: the string does not end in its line'],
    [`"${'\\n'.repeat(5000)}\0"`, '1:10002: a control character stands in a string: write \\u0000'],
  ]
  for (const [text, message] of cases)
    t.throws(() => parseJson(text, 'f'), { message: `f is not valid JSON: line ${message}` })
})
