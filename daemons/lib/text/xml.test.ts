import t from 'tap'
import { parseElements } from './xml.ts'

const RULES = { depthMax: 3, elementsMax: 6, attributesMax: 3, nameLengthMax: 8 }
const LOOSE = { depthMax: 64, allowsControls: true }

const flat = ({ name, attributes, children }) => [name, Object.fromEntries(attributes), ...children.map(flat)]
const read = (text: string, rules: object = RULES) => flat(parseElements(text, rules, 'it'))

t.test('elements and attributes are read, and all else is ignored', t => {
  const text = `\ufeff
<?xml version="1.0" encoding="UTF-8"?>
<!-- made with --flag -->
<a x="1>2"\u00a0y = 'it"s' z="&lt;&#65;&#x1F6A2;">R&D ]]> <![CDATA[<no/>]]><?pi <no/>?>
  <b:c é="🚢"/><d e="f" ><g></g ></d>
</a>
`
  t.strictSame(read(text), [
    'a',
    { x: '1>2', y: 'it"s', z: '<A🚢' },
    ['b:c', { é: '🚢' }],
    ['d', { e: 'f' }, ['g', {}]],
  ])
  t.end()
})

t.test('a value keeps its line breaks and tabs, so that YAML in it keeps its meaning', t => {
  const value = '#cloud-config\r\nunits:\n\t- a\r'
  for (const rules of [RULES, LOOSE])
    t.strictSame(read(`<a\n\tb="${value}&amp;"/>`, rules), ['a', { b: `${value}&` }])
  t.end()
})

t.test('control characters are read only where the rules allow them', t => {
  for (const control of ['\x1b', '&#27;', '&#x1B;']) {
    t.strictSame(read(`<a b="${control}[0m"/>`, LOOSE), ['a', { b: '\x1b[0m' }])
    t.throws(() => read(`<a b="${control}[0m"/>`), { name: 'UserError', message: /invalid character/ })
  }
  for (const code of ['0', 'xD800', 'x110000'])
    t.throws(() => read(`<a b="&#${code};"/>`, LOOSE), { name: 'UserError', message: /invalid character/ })
  t.end()
})

t.test('a mistake is named with its place in the document', t => {
  const cases = [
    ['', '1, column 1: root element is missing or invalid'],
    ['<!-- -->\n<a x="1">🚢\n <b y="🚢"></a>', '3, column 12: missing end tag for element b'],
    ['<a x="1"\n y="&no;"/>', "2, column 5: named entity isn't defined: &no;"],
    ['<a x="1"y/>', '1, column 9: unclosed start tag for element `a`'],
    ['<a x="1" y="<"/>', '1, column 13: unescaped `<` is not allowed in an attribute value'],
    ['<a>\n<b x="1" x="2"/></a>', '2, column 1: duplicate attribute: x'],
    [`<a x="1" x='2'/>`, '1, column 1: duplicate attribute: x'],
    ['<a/>\n\0', '2, column 1: extra content at the end of the document'],
    ['\n<!DOCTYPE a [<!ENTITY b "c">]><a x="&b;"/>', '2, column 1: document types are not supported'],
    ['<a><a><a><a>', '1, column 10: elements are nested more than 3 deep'],
    [`<a>${'<b/>'.repeat(6)}</a>`, '1, column 24: more than 6 elements'],
    [`<a><b c="" d="" e='' f=""/></a>`, '1, column 4: more than 3 attributes'],
    ['<a ninechars=""/>', '1, column 1: a name has more than 8 characters'],
  ]
  for (const [text, message] of cases) {
    const error = t.throws(() => read(text), { name: 'UserError' })
    t.equal(error.message, `it: line ${message}`)
  }
  t.ok(read('<a><a><a><eightchr b="" c="" d=""/><a/><a/></a></a></a>'), 'a document at every limit is read')
  t.end()
})

// With quadratic cost, one of these would take minutes.
t.test('the worst documents are refused in one short line, at linear cost', t => {
  const begun = process.cpuUsage()
  for (const start of ['', '<a>', '<a ', '<a b="', '<a><![CDATA[', '<?a '])
    for (const part of ['\r', '<a>', '<\ufeff>', '</a><a><a>', '<!--', '<?', '""', 'a']) {
      const text = start + part.repeat(400_000 / part.length)
      t.throws(() => read(text, LOOSE), { name: 'UserError', message: /^it: line [^\n]{20,250}$/ })
    }
  t.ok(process.cpuUsage(begun).user < 10e6)
  t.end()
})
