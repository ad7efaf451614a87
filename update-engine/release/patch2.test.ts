import t from 'tap'
import { applied, baseOf, patchOf, streamOf } from '../../test/lib/update/patch2.ts'
import { LIMITS, Patch2, packWith } from './patch2.ts'

const OLD = Buffer.concat([Buffer.from('--abcdef'), packWith(3, Buffer.from('ghijkl'))])
const FRAME_BYTES = OLD.length - 8

/** Its delta is the example of docs/protocols/update.md, "Deltas". Each number below 128 is one byte. */
const VALID = {
  old: [2, 6, 0, 0, FRAME_BYTES, 6],
  table: [1, 8, 0],
  runs: [2, 6, 4, 1],
  gaps: [3],
  differences: [1],
  literals: [88, 89],
}

function encode(change) {
  const streams = Object.values({ ...VALID, ...change }).map(one =>
    Buffer.isBuffer(one) ? one : streamOf(one),
  )
  return patchOf(streams)
}

const apply = patch => applied(patch, OLD, Buffer.alloc(10, '.')).toString()
const times = (count, numbers) => Array(count).fill(numbers).flat()

t.test('the bytes of the format mean what its page says', async t => {
  t.equal(apply(encode({})), '.XYegghij.')
})

t.test('each number out of range is refused', async t => {
  const cases = [
    [{ old: [OLD.length + 1, 0, 0] }, 'the offset of a part is out of range'],
    [{ old: [2, OLD.length - 1, 0] }, 'the length of a part is out of range'],
    [{ old: [8, FRAME_BYTES, LIMITS.partBytes + 1] }, 'the unpacked length of a part is out of range'],
    [{ old: [8, FRAME_BYTES, 5] }, 'a frame does not unpack to 5 bytes'],
    [{ old: [0, 8, 6] }, 'a frame does not unpack to 6 bytes'],
    [{ old: times(LIMITS.parts + 1, [0, 0, 0]) }, 'the old parts exceed the limits'],
    [{ old: times(65, [0, 0, LIMITS.partBytes]) }, 'the old parts exceed the limits'],
    [{ old: Buffer.alloc(8, 128) }, 'the offset of a part is out of range'],
    [{ table: [11, 0, 0] }, 'the offset of a part is out of range'],
    [{ table: [3, 8, 0] }, 'the length of a part is out of range'],
    [{ table: [1, 8, 20] }, 'packer 20 is unknown'],
    [{ table: [1, 8, 32] }, 'packer 32 is unknown'],
    [{ table: [1, 8, 3, LIMITS.partBytes + 1] }, 'the unpacked length of a part is out of range'],
    [
      { table: times(LIMITS.parts + 1, [0, 0, 0]), runs: times(LIMITS.parts + 1, 0) },
      'the new parts exceed the limits',
    ],
    [{ table: [] }, 'a stream is truncated'],
    [{ runs: [9] }, 'the length of a literal is out of range'],
    [{ runs: [2, 7] }, 'the length of a run is out of range'],
    [{ runs: [0, 0] }, 'a run is empty'],
    [{ runs: [2, 6, 5, 0] }, 'the source of a run is out of range'],
    [{ runs: [2, 6, 10, 0] }, 'the source of a run is out of range'],
    [{ runs: [2, 6, 4, 9] }, 'the count of differences is out of range'],
    [{ gaps: [8] }, 'a gap is out of range'],
    [{ differences: [] }, 'a stream is truncated'],
    [{ literals: [88] }, 'a stream is truncated'],
    [{ literals: [88, 89, 90] }, 'a stream has bytes left over'],
    [{ literals: Buffer.alloc(LIMITS.sectionBytes) }, 'a section exceeds the limits'],
  ]
  for (const [change, message] of cases)
    t.throws(() => apply(encode(change)), { name: 'UserError', message }, message)
  t.throws(() => apply(encode({}).subarray(0, -1)), { message: 'the patch is truncated' })
  t.throws(() => apply(Buffer.concat([encode({}), Buffer.alloc(1)])), { message: 'the patch is truncated' })
  t.throws(() => apply(encode({}).fill(255, 0, 4)), { message: 'a section exceeds the limits' })
})

t.test('a small patch cannot ask for endless packing', async t => {
  const count = LIMITS.plainBytes / LIMITS.partBytes + 1
  const change = {
    table: times(count, [0, 0, 19, LIMITS.partBytes]),
    runs: times(count, [0, LIMITS.partBytes, 0, 0]),
  }
  const parts = new Patch2(baseOf(encode(change)), OLD.length).newParts(
    { length: LIMITS.partBytes, read() {} },
    10,
  )
  t.throws(() => [...parts], { message: 'the new parts exceed the limits' })
})
