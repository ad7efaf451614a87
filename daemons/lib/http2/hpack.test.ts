import t from 'tap'
import { huffman } from '../../../test/lib/grpc/frames.ts'
import type { Field } from './fields.ts'
import { ERROR } from './frame.ts'
import { encodeFields, HpackDecoder } from './hpack.ts'
import { decodeHuffman } from './huffman.ts'
import { STATIC_FIELDS } from './table.ts'

function decode(decoder: HpackDecoder, block: Buffer | string): Field[] {
  const bytes = typeof block === 'string' ? Buffer.from(block, 'hex') : block
  const fields: Field[] = []
  // The bytes around the block belong to other frames.
  const padded = Buffer.concat([Buffer.of(0x82), bytes, Buffer.of(0, 0, 0, 0)])
  decoder.decode(padded, 1, 1 + bytes.length, { add: field => fields.push(field) })
  return fields
}

const lines = (fields: Field[]) => fields.map(({ name, value }) => `${name}=${value}`).join(' ')

t.test('the requests of RFC 7541, appendix C.4', async t => {
  const decoder = new HpackDecoder()
  const first = ':method=GET :scheme=http :path=/ :authority=www.example.com'
  t.equal(lines(decode(decoder, '828684418cf1e3c2e5f23a6ba0ab90f4ff')), first)
  t.equal(lines(decode(decoder, '828684be5886a8eb10649cbf')), `${first} cache-control=no-cache`)
  t.equal(
    lines(decode(decoder, '828785bf408825a849e95ba97d7f8925a849e95bb8e8b4bf')),
    ':method=GET :scheme=https :path=/index.html :authority=www.example.com custom-key=custom-value',
  )
  t.equal(STATIC_FIELDS.length, 61)
})

t.test('every byte has its Huffman code, at every bit offset', async t => {
  const all = String.fromCharCode(...new Array(256).keys())
  for (let zeros = 0; zeros < 8; zeros++) {
    const text = '0'.repeat(zeros) + all.repeat(zeros + 1)
    const bytes = huffman(text)
    t.equal(decodeHuffman(bytes, 0, bytes.length), text)
  }
})

t.test('the table keeps the newest 4096 bytes, however often it turns over', async t => {
  const decoder = new HpackDecoder()
  // Each field counts 37 bytes, so 110 fit.
  for (let n = 1000; n < 2000; n++) decode(decoder, Buffer.from(`\x40\x01t\x04${n}`))
  t.equal(lines(decode(decoder, 'beff2c')), 't=1999 t=1890')
  t.equal(lines(decode(decoder, '3f2bbebf')), 't=1999 t=1998', 'shrunk to 74 bytes')
  t.throws(() => decode(decoder, 'c0'), /index 64 is not in the table/)
  decode(new HpackDecoder(), '3fe11f')
  const large = new HpackDecoder()
  decode(large, Buffer.from(`\x3f\x2b\x40\x01a\x01b\x40\x01t\x50${'x'.repeat(80)}`))
  t.throws(() => decode(large, 'be'), /index 62/, 'a field larger than the table empties it')
})

t.test('a literal that is repeated is decoded once', async t => {
  const decoder = new HpackDecoder()
  const [path] = decode(decoder, encodeFields([[':path', '/etcdserverpb.KV/Put']]))
  t.equal(decode(decoder, encodeFields([[':path', '/etcdserverpb.KV/Put']]))[0], path)
  const others = [
    [':path', '/etcdserverpb.KV/Txn'],
    [':path', '/etcdserverpb.KV/Put2'],
    ['via', '/etcdserverpb.KV/Put'],
    ['long', 'x'.repeat(300)],
  ] as const
  t.equal(lines(decode(decoder, encodeFields(others))), others.map(pair => pair.join('=')).join(' '))
})

t.test('invalid blocks', async t => {
  const blocks = {
    'index 0': '80',
    'index beyond the table': 'be',
    'number without end': 'ff80',
    'number too large': 'ffffffffff7f',
    'value missing': '04',
    'value cut short': '04032f',
    'table too large': '3fe21f',
    'resize after a field': '8220',
    'padding of zeros': '048118',
    'padding of a whole byte': '04821fff',
    'end marker': '0484ffffffff',
  }
  for (const [name, block] of Object.entries(blocks))
    t.throws(() => decode(new HpackDecoder(), block), { code: ERROR.compression }, name)
})
