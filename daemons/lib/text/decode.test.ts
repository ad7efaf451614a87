import t from 'tap'
import { decodeText, textOf } from './decode.ts'

const TEXT = 'a: é\nb: 😀\n'

function utf16(text: string, isBig = false): Buffer {
  const bytes = Buffer.from(text, 'utf16le')
  return isBig ? bytes.swap16() : bytes
}

t.test('the same text, however it was saved', t => {
  const forms: [string, Uint8Array][] = [
    ['plain', Buffer.from(TEXT)],
    ['a byte-order mark', Buffer.from(`\ufeff${TEXT}`)],
    ['two of them', Buffer.from(`\ufeff\ufeff${TEXT}`)],
    ['one within, where files were joined', Buffer.from(TEXT.replace('b', '\ufeffb'))],
    ['Windows', Buffer.from(TEXT.replaceAll('\n', '\r\n'))],
    ['converted twice', Buffer.from(TEXT.replaceAll('\n', '\r\r\n'))],
    ['half of it on Windows', Buffer.from(TEXT.replace('\n', '\r\n'))],
    ['an old Mac', Buffer.from(TEXT.replaceAll('\n', '\r'))],
    ['Ctrl-Z at its end', Buffer.from(`${TEXT}\x1a`)],
    ['UTF-16', utf16(`\ufeff${TEXT}`)],
    ['UTF-16 of Windows', utf16(`\ufeff${TEXT.replaceAll('\n', '\r\n')}`)],
    ['UTF-16, big end first', utf16(`\ufeff${TEXT}`, true)],
    ['UTF-16 without a mark', utf16(TEXT)],
    ['UTF-16 without a mark, big end first', utf16(TEXT, true)],
  ]
  for (const [name, bytes] of forms) t.strictSame(decodeText(bytes), { text: TEXT }, name)
  t.strictSame(decodeText(new Uint8Array()), { text: '' })
  t.strictSame(decodeText(Buffer.from('a\rb\n')), { text: 'a\rb\n' }, 'a return within a line stays')
  t.strictSame(decodeText(Buffer.from('a\r\nb\r')), { text: 'a\nb\n' }, 'half a line end at the end')
  t.end()
})

t.test('what is not text is told by its line', t => {
  const cases: [string, Uint8Array, number, number, RegExp][] = [
    [
      'Latin-1',
      Buffer.from('a\ncaf\xe9\n', 'latin1'),
      2,
      4,
      /older code page: byte E9 \('é' in Windows-1252\)/,
    ],
    ['a letter of Windows', Buffer.from('# \x80\n', 'latin1'), 1, 3, /byte 80 \('€' in Windows-1252\)/],
    ['a character cut off', Buffer.from('a: é').subarray(0, 4), 1, 4, /byte C3/],
    ['NUL', Buffer.from('abc\nd\0f'), 2, 2, /NUL/],
    ['a program', Buffer.from([0xff, 0, 0x7f, 0]), 1, 2, /NUL/],
    ['UTF-32', Buffer.from([0xff, 0xfe, 0, 0, 0x61, 0, 0, 0]), 1, 1, /UTF-32: save it as UTF-8/],
    ['half of UTF-16', Buffer.concat([utf16('\ufeffab'), Buffer.from('c')]), 1, 1, /damaged UTF-16/],
  ]
  for (const [name, bytes, line, column, problem] of cases)
    t.match(decodeText(bytes), { line, column, problem }, name)
  const marked = Buffer.concat([Buffer.from('\ufffd'), Buffer.from([0xe9])])
  t.match(decodeText(marked), { column: 2 }, 'the mark for what is missing is a character of its own')
  t.equal(textOf(Buffer.from(TEXT), 'x'), TEXT)
  t.throws(() => textOf(Buffer.from([0x61, 10, 0xe9]), 'x.yml'), {
    name: 'UserError',
    message:
      "x.yml: line 2: is not UTF-8 but an older code page: byte E9 ('é' in Windows-1252); save it as UTF-8",
  })
  t.end()
})
