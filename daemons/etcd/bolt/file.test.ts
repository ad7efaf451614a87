import t from 'tap'
import {
  BoltWriter,
  boltFileOf,
  mendMeta,
  type Pair,
  rootedAt,
  sourceOf,
} from '../../../test/lib/etcd/bolt/writer.ts'
import { BoltFile } from './file.ts'
import { isBolt } from './meta.ts'

const pair = (key: string, value = ''): Pair => [Buffer.from(key), Buffer.from(value)]
const MANY = Array.from({ length: 40 }, (_, at) =>
  pair(`k${100 + at}`, 'v'.repeat(at === 7 ? 70_000 : at * 30)),
)

function read(bytes: Buffer): Record<string, Pair[]> {
  const file = new BoltFile(sourceOf(bytes))
  const pairsOf = (name: string) => Array.from(file.entries(name), ({ key, value }) => [key, value])
  return Object.fromEntries(file.buckets.map(name => [name, pairsOf(name)]))
}

/** The file has one bucket, whose root is the page that `write` returns. */
function fileWith(write: (writer: BoltWriter) => number): Buffer {
  const writer = new BoltWriter()
  return writer.finish({ b: rootedAt(write(writer)) })
}

t.test('branches, overflow pages and inline buckets, at several page sizes', async t => {
  const buckets = { deep: MANY, empty: [], inline: [pair('a', '1'), pair('b')] }
  for (const pageBytes of [1024, 4096, 16_384, 65_536]) {
    const bytes = boltFileOf(buckets, pageBytes)
    t.strictSame(read(bytes), buckets)
    bytes.fill(0, 0, pageBytes)
    t.ok(isBolt(sourceOf(bytes)))
    t.strictSame(read(bytes), buckets, 'the second meta page is found without the first')
  }
  t.notOk(isBolt(sourceOf(Buffer.alloc(5000))))
})

t.test('the valid meta page of the later transaction counts', async t => {
  const writer = new BoltWriter()
  const older = writer.finish({ older: writer.bucket([]) })
  const bytes = writer.finish({ newer: writer.bucket([]) })
  older.copy(bytes, 0, 0, 1024)
  t.strictSame(read(bytes), { newer: [] })
  bytes.writeUInt32LE(9, 64)
  t.strictSame(read(bytes), { newer: [] }, 'not with a wrong checksum')
  mendMeta(bytes)
  t.strictSame(read(bytes), { older: [] })
  bytes.writeUInt32LE(3, 20)
  t.throws(() => read(mendMeta(bytes)), /format 3 of bbolt/)
  bytes[40] = bytes[1024 + 40] = 1
  t.throws(() => read(bytes), /both of its meta pages are damaged/)
})

t.test('pages that are reached twice', async t => {
  t.throws(() => read(fileWith(w => w.branch([2]))), /page 2 is used twice/)
  t.throws(() => read(fileWith(w => w.branch([w.branch([3])]))), /page 3 is used twice/)
  const doubling = fileWith(writer => {
    let page = writer.leaf([])
    for (let level = 0; level < 60; level++) page = writer.branch([page, page])
    return page
  })
  t.throws(() => read(doubling), /page 2 is used twice/)
  const covering = fileWith(w => w.branch([w.leaf([pair('a')]), w.leaf([pair('b')])]))
  covering.writeUInt32LE(1, 2 * 1024 + 12)
  t.throws(() => read(covering), /page 3 is used twice/)
  const writer = new BoltWriter()
  const shared = rootedAt(writer.leaf([pair('a')]))
  t.throws(() => read(writer.finish({ one: shared, two: shared })), /page 2 is used twice/)
})

t.test('other damage', async t => {
  for (const page of [1, 4])
    t.throws(() => read(fileWith(w => w.branch([page]))), /not one of its data pages/)
  t.throws(() => read(fileWith(w => w.branch([]))), /page 2 of its bucket "b" is damaged/)
  t.throws(() => read(fileWith(w => w.leaf([pair('a')], 1))), /holds another bucket/)
  t.throws(() => read(fileWith(w => w.branch([w.leaf([pair('a')]), w.leaf([pair('a')])]))), /out of order/)
  const chain = fileWith(w => Array.from({ length: 64 }).reduce<number>(page => w.branch([page]), w.leaf([])))
  t.throws(() => read(chain), /more than 64 pages deep/)
  t.throws(() => read(boltFileOf({ b: MANY }).subarray(0, -1)), /cut off/)
  const overlapping = fileWith(w => w.leaf([pair('a', 'bcd'), pair('e')]))
  overlapping[2 * 1024 + 32 + 4]! -= 3
  t.throws(() => read(overlapping), /page 2 of its bucket "b" is damaged/)
})

t.test('a page that claims gigabytes is not read', async t => {
  const bytes = fileWith(w => w.leaf([]))
  bytes.writeUInt32LE(2 ** 23, 1024 + 56)
  mendMeta(bytes.subarray(1024))
  bytes.writeUInt32LE(2 ** 22, 3 * 1024 + 12)
  t.throws(() => new BoltFile({ ...sourceOf(bytes), sizeBytes: 2 ** 33 }), /page 3 is larger than 256 MiB/)
})
