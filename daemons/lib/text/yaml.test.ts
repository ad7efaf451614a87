import t from 'tap'
import { parseDocument, type Scalar, type YAMLMap } from 'yaml'
import { parseYaml, type YamlLimits } from './yaml.ts'

function mistakes(text: string, limits: Partial<YamlLimits> = {}): string[] {
  return parseYaml(text, limits).mistakes.map(({ line, column, message }) => `${line}:${column}: ${message}`)
}

t.test('each limit is named with the place where it is passed', async t => {
  const large = 'the document is too large: more than'
  t.strictSame(mistakes('a: bcd\n', { charactersMax: 7, linesMax: 1, tokensMax: 6, nodesMax: 3 }), [])
  t.strictSame(mistakes('a: bcd\n', { charactersMax: 6 }), [`1:1: ${large} 6 characters`])
  t.strictSame(mistakes('a: |\n b\n c\n', { linesMax: 2 }), [`3:3: ${large} 2 lines`])
  t.strictSame(mistakes('[a,b,c,d]', { tokensMax: 6 }), [
    `1:6: ${large} 6 tokens (keys, values, comments and punctuation)`,
  ])
  t.match(mistakes(`a: ${'b'.repeat(80)}\n`, { tokensMax: 6 }).join(), /6 tokens/, 'length counts too')
  t.strictSame(mistakes('[[[a]]]', { depthMax: 3 }), [])
  t.strictSame(mistakes('[[[[a]]]]', { depthMax: 3 }), [
    '1:5: the document is nested too deep: more than 3 levels',
  ])
})

t.test('an alias counts as what it names: nodes, characters and depth', async t => {
  const large = 'the document is too large: more than'
  t.strictSame(mistakes('- &a [b, c]\n- *a\n- *a\n', { nodesMax: 9 }), [
    `3:3: ${large} 9 keys and values with its aliases expanded`,
  ])
  t.strictSame(mistakes(`- &a "${'b'.repeat(40)}"\n- *a\n- *a\n`, { charactersMax: 100 }), [
    `3:3: ${large} 100 characters with its aliases expanded`,
  ])
  t.strictSame(mistakes('- &a [[b]]\n- [*a]\n', { depthMax: 3 }), [
    '2:4: the document is nested too deep: more than 3 levels',
  ])
  t.strictSame(mistakes('&a [*a]'), ['1:5: this alias is inside the value that it names'])
})

const COMMON_PARTS = [
  'a',
  'bc'.repeat(40),
  ' ',
  '\t',
  '\n ',
  '\n\n ',
  '\r\n ',
  '\\\n ',
  '\\\\',
  '\\"',
  '\\ ',
  '\\n',
  '😀',
  '#',
  "''",
]

for (const [quote, own] of [
  ['"', ['\\x41', '\\u00e9', '\\U0001F600', '\\ud83d', "'"]],
  ["'", ['"', '\\']],
] as const)
  t.test(`scalars in ${quote} are read as the library reads them, wherever a piece ends`, async t => {
    const parts = [...COMMON_PARTS, ...own]
    let seed = 1
    const differing: string[] = []
    for (let round = 0; round < 300; round++) {
      let text = `key: ${quote}`
      for (let count = 0; count < round * 2; count++) {
        seed = (seed * 48_271) % 0x7fff_ffff
        text += parts[seed % parts.length]
      }
      text += `${quote} # end\n`
      const [ours, theirs] = [parseYaml(text).contents, parseDocument(text).contents].map(map => {
        const { value, type, range } = (map as YAMLMap).items[0]!.value as Scalar
        return JSON.stringify([value, type, range])
      })
      if (ours !== theirs) differing.push(text)
    }
    t.strictSame(differing.slice(0, 1), [])
  })

t.test('mistakes between double quotes keep their place', async t => {
  t.strictSame(mistakes(`a: "${'b '.repeat(5000)}\\q"`), ['1:10005: invalid escape sequence \\q'])
  t.strictSame(mistakes('a: "bcd\n'), ['2:1: the quote " is not closed'])
  t.match(mistakes('"a\n b": c\n'), [/^1:1: this line has no colon/])
  t.strictSame(mistakes('a: b\n---\nc: d\n'), ['2:1: a second document begins here: only one is read'])
})
