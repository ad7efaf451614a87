import t from 'tap'
import { parseRange } from './range.ts'

t.test('ranges of a file of 100 bytes', async t => {
  const cases: [header: string | undefined, expected: ReturnType<typeof parseRange>][] = [
    [undefined, undefined],
    ['bytes=0-0', { start: 0, end: 1 }],
    ['bytes=10-19', { start: 10, end: 20 }],
    ['Bytes=90-', { start: 90, end: 100 }],
    ['bytes=90-999999999', { start: 90, end: 100 }],
    ['bytes=-10', { start: 90, end: 100 }],
    ['bytes=-1000', { start: 0, end: 100 }],
    ['bytes=100-', 'unsatisfiable'],
    ['bytes=-0', 'unsatisfiable'],
    // These headers are ignored.
    ['bytes=20-10', undefined],
    ['bytes=0-1,5-6', undefined],
    ['bytes=-', undefined],
    ['items=0-1', undefined],
  ]
  for (const [header, expected] of cases) t.strictSame(parseRange(header, 100), expected, header)
  t.equal(parseRange('bytes=0-', 0), 'unsatisfiable', 'an empty file')
})
