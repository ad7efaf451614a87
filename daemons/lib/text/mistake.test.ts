import t from 'tap'
import { parseDocument } from 'yaml'
import { describeMistake } from './mistake.ts'
import { hasTypographicQuotes, oddityOf } from './oddity.ts'

t.test('mistakes in YAML as whoever wrote them understands them', t => {
  const cases: [string, string, number][] = [
    ['a:b\nc: d\n', 'a space is missing after the colon', 0],
    ['a: b\nc:\u00a0d\ne: f\n', 'a no-break space follows the colon: use a plain one', 5],
    ['a:\n  - b: c\n\td: e\n', 'tabs cannot be used for indentation: use spaces', 12],
    ['a: b: c\n', 'a key cannot follow in the line of another key: is a quote or a line break missing?', 3],
    ['a: "b\n', 'the quote " is not closed', 6],
    ['a: @b\n', 'a value that begins with this character needs quotes', 3],
  ]
  for (const [text, message, offset] of cases) {
    const [error] = parseDocument(text, { prettyErrors: false }).errors
    t.strictSame(describeMistake(error!, text), { message, offset }, text)
  }
  t.end()
})

t.test('what only looks right', t => {
  const cases: [string, RegExp | undefined][] = [
    ['name: a', undefined],
    ['http://h/', undefined],
    ['- name:a', /space is missing after the colon/],
    ['-name: a', /space is missing after the dash/],
    ['  \u00a0name: a', /indented with a no-break space/],
    ['-\u00a0name: a', /follows the dash/],
  ]
  for (const [line, message] of cases) t.match(oddityOf(line) ?? '', message ?? /^$/, line)
  t.ok(hasTypographicQuotes('“a”'))
  t.ok(hasTypographicQuotes('‘a’'))
  t.notOk(hasTypographicQuotes('it’s'))
  t.end()
})
