import { Readable } from 'node:stream'
import t from 'tap'
import { durationOf, linesOf, parseInteger, quoteBytes, sizeOf, splitLine, unquote } from './text.ts'
import { judge } from './verdict.ts'

t.test('any bytes are quoted, and read again', t => {
  const bytes = Buffer.concat([Buffer.from('é\u200b😀'), Uint8Array.from({ length: 256 }, (_, byte) => byte)])
  const quoted = quoteBytes(bytes)
  t.match(quoted, /^"é\\u200b😀\\x00.*\\xff"$/)
  t.equal(unquote(Buffer.from(quoted).toString('latin1')), bytes.toString('latin1'))
  t.end()
})

t.test('lines and their words', async t => {
  const chunks = [' a ', 'b\r\n\n\xc3', '\xa0\nlast'].map(text => Buffer.from(text, 'latin1'))
  t.strictSame(await Array.fromAsync(linesOf(Readable.from(chunks))), ['a b', '', '\xc3\xa0', 'last'])
  t.strictSame(splitLine(`put "a \\"b\\101" 'c \\n' d'e \xc3\xa0`), [
    'put',
    'a "bA',
    'c \\n',
    "d'e",
    '\xc3\xa0',
  ])
  t.throws(() => splitLine('put "a b'), /not closed/)
  t.throws(() => splitLine('put "\\q"'), /invalid escape/)
})

t.test('numbers', t => {
  t.equal(parseInteger('ffffffffffffffff', 16, 'Uint'), 2n ** 64n - 1n)
  t.equal(parseInteger('-8000000000000000', 16), -(2n ** 63n))
  t.throws(() => parseInteger('-1', 16, 'Uint'), /invalid syntax/)
  t.strictSame([0n, 999n, 4096n, 20480n, 2n ** 31n].map(sizeOf), [
    '0 B',
    '999 B',
    '4.1 kB',
    '20 kB',
    '2.1 GB',
  ])
  t.strictSame([0.25, 1.5, 2500].map(durationOf), ['250µs', '1.5ms', '2.5s'])
  t.end()
})

t.test('each limit of check perf fails it', t => {
  const good = {
    seconds: Array<number>(150).fill(0.01),
    elapsedSeconds: 1,
    errors: new Map<string, number>(),
  }
  const faults = (change: Partial<typeof good>) =>
    judge({ ...good, ...change }, 150).filter(line => !line.startsWith('PASS'))
  t.strictSame(faults({}), [])
  t.strictSame(faults({ elapsedSeconds: 1.2 }), ['FAIL: Throughput too low: 125 writes/s', 'FAIL'])
  t.strictSame(faults({ seconds: [...good.seconds, 0.6] }), [
    'Slowest request took too long: 0.600000s',
    'FAIL',
  ])
  t.strictSame(faults({ seconds: good.seconds.map((_, at) => (at % 2) * 0.4) }), [
    'Stddev too high: 0.200000s',
    'FAIL',
  ])
  t.strictSame(faults({ errors: new Map([['no', 2]]) }), [
    'FAIL: too many errors',
    'FAIL: ERROR(no) -> 2',
    'FAIL',
  ])
  t.end()
})
