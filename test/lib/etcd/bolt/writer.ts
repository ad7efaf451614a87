// Writes files as bbolt does, for the cases that the original does not make on demand.
import { createHash } from 'node:crypto'
import { checksumOfMeta, type Source } from '../../../../daemons/etcd/bolt/meta.ts'
import type { Random } from '../../random.ts'

export type Pair = [key: Buffer, value: Buffer]
export type Buckets = Record<string, Pair[]>

/** Few elements on a page make a deep tree of a small file. */
const ELEMENTS_MAX = 3

/** A `BoltWriter` appends pages, and returns their numbers. */
export class BoltWriter {
  readonly #pageBytes: number
  readonly #pages: Buffer[] = []
  /** The number that the next page gets. */
  next = 2

  constructor(pageBytes = 1024) {
    this.#pageBytes = pageBytes
  }

  leaf(pairs: readonly Pair[], flags = 0): number {
    return this.#append(leafOf(pairs, flags))
  }

  /** The keys of a branch are left empty, since the reader needs none. */
  branch(children: readonly number[]): number {
    const page = headOf(1, children.length)
    for (const [at, child] of children.entries()) page.writeBigUInt64LE(BigInt(child), 16 + 16 * at + 8)
    return this.#append(page)
  }

  /** `bucket` returns the value for the list of buckets. A small bucket is inline. */
  bucket(pairs: readonly Pair[]): Buffer {
    const inline = leafOf(pairs, 0)
    if (inline.length <= this.#pageBytes / 4) return Buffer.concat([rootedAt(0), inline])
    let level = groupsOf(pairs).map(group => this.leaf(group))
    while (level.length > 1) level = groupsOf(level).map(group => this.branch(group))
    return rootedAt(level[0]!)
  }

  /** `finish` returns the file without a SHA-256. Its second meta page is the newer. */
  finish(buckets: Record<string, Buffer>): Buffer {
    const names = Object.keys(buckets).sort()
    const root = this.leaf(
      names.map(name => [Buffer.from(name), buckets[name]!]),
      1,
    )
    const metas = [0, 1].map(id => {
      const page = Buffer.alloc(this.#pageBytes)
      const words = {
        0: id,
        8: 4,
        16: 0xed0cdaed,
        20: 2,
        24: this.#pageBytes,
        32: root,
        56: this.next,
        64: 7 + id,
      }
      for (const [at, word] of Object.entries(words)) page.writeUInt32LE(word, Number(at))
      return mendMeta(page)
    })
    return Buffer.concat([...metas, ...this.#pages])
  }

  #append(content: Buffer): number {
    const id = this.next
    const count = Math.ceil(content.length / this.#pageBytes)
    const page = Buffer.concat([content], count * this.#pageBytes)
    page.writeUInt32LE(id, 0)
    page.writeUInt32LE(count - 1, 12)
    this.#pages.push(page)
    this.next += count
    return id
  }
}

/** `boltFileOf` writes sound buckets, whose keys it sorts. */
export function boltFileOf(buckets: Buckets, pageBytes?: number): Buffer {
  const writer = new BoltWriter(pageBytes)
  const values = Object.entries(buckets).map(([name, pairs]) => [
    name,
    writer.bucket(pairs.toSorted(([a], [b]) => a.compare(b))),
  ])
  return writer.finish(Object.fromEntries(values))
}

/** `rootedAt` returns the value of a bucket that begins at a page. */
export function rootedAt(page: number): Buffer {
  const value = Buffer.alloc(16)
  value.writeUInt32LE(page)
  return value
}

/** `mendMeta` makes the checksum of a changed meta page right again. */
export function mendMeta(page: Buffer): Buffer {
  page.writeBigUInt64LE(checksumOfMeta(page), 72)
  return page
}

/** `sealed` appends the SHA-256, as `snapshot save` does. */
export function sealed(database: Buffer): Buffer {
  return Buffer.concat([database, createHash('sha256').update(database).digest()])
}

/** `sourceOf` reads a file in memory. */
export function sourceOf(bytes: Buffer): Source {
  return { sizeBytes: bytes.length, read: (offset, length) => bytes.subarray(offset, offset + length) }
}

/** `mutated` damages a copy in a few places that are in use, and mostly mends the meta pages. */
export function mutated(database: Buffer, pageBytes: number, random: Random): Buffer {
  const bytes = Buffer.from(database)
  const pageCount = bytes.length / pageBytes
  for (let left = 1 + random.below(3); left > 0; left--) {
    const start = random.below(pageCount) * pageBytes
    const usedBytes = database.subarray(start, start + pageBytes).findLastIndex(byte => byte !== 0) + 1
    const at = start + random.below(Math.min(usedBytes, random.pick([80, pageBytes])))
    const words = [0, 1, random.below(pageCount + 2), pageBytes, 2 ** 31, 2 ** 32 - 1]
    const kind = random.below(8)
    if (kind < 3) bytes[at]! ^= 1 << random.below(8)
    else if (kind < 5) bytes[at] = random.below(256)
    else if (kind < 7) bytes.writeUInt32LE(random.pick(words), at - (at % 4))
    // The page keeps its own number.
    else database.copy(bytes, random.below(pageCount) * pageBytes + 8, start + 8, start + pageBytes)
  }
  if (random.chance(0.8)) for (const at of [0, pageBytes]) mendMeta(bytes.subarray(at))
  return bytes
}

function headOf(flags: number, count: number): Buffer {
  const head = Buffer.alloc(16 + 16 * count)
  head.writeUInt16LE(flags, 8)
  head.writeUInt16LE(count, 10)
  return head
}

function leafOf(pairs: readonly Pair[], flags: number): Buffer {
  const head = headOf(2, pairs.length)
  let end = head.length
  for (const [index, [key, value]] of pairs.entries()) {
    let at = 16 + 16 * index
    for (const word of [flags, end - at, key.length, value.length]) at = head.writeUInt32LE(word, at)
    end += key.length + value.length
  }
  return Buffer.concat([head, ...pairs.flat()])
}

function groupsOf<T>(items: readonly T[]): T[][] {
  const length = Math.ceil(items.length / ELEMENTS_MAX)
  return Array.from({ length }, (_, at) => items.slice(at * ELEMENTS_MAX, (at + 1) * ELEMENTS_MAX))
}
