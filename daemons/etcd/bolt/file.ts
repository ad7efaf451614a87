// The tree of pages in a file of bbolt: docs/protocols/etcd-original-snapshot.md, "Pages".
import { UserError } from '#lib/errors.ts'
import { type Meta, numberAt, readMeta, type Source } from './meta.ts'

const META_PAGES = 2
const HEADER = { id: 0, flags: 8, count: 10, overflow: 12, bytes: 16 }
const BRANCH_PAGE = 1
const LEAF_PAGE = 2
const ELEMENT_BYTES = 16
const CHILD_AT = 8
const LEAF = { flags: 0, offset: 4, keyLength: 8, valueLength: 12 }
const IS_BUCKET = 1
/** A bucket's value has its root page and a counter. With the root 0, its only page follows. */
const BUCKET_BYTES = 16

/** These bound the memory of a walk. A page has at most a few large values, and etcd has ten buckets. */
const PAGE_BYTES_MAX = 256 * 1024 * 1024
const DEPTH_MAX = 64
const BUCKETS_MAX = 256
const KEY_BYTES_MAX = 32_768

/** An `Entry` shares the memory of its page. */
export interface Entry {
  key: Buffer
  value: Buffer
}

interface Element extends Entry {
  isBucket: boolean
}

interface Bucket {
  /** A page's number, or the page itself if the bucket is inline. */
  root: number | Buffer
  wasWalked: boolean
}

/**
 * `BoltFile` reads the buckets of a file in the order of their keys, one page at a time. No page can be reached twice,
 * and no byte belongs to two entries, so the work for any file is bounded by its size.
 *
 * All methods throw a `UserError`, with the reason alone, for a file that is damaged.
 */
export class BoltFile {
  readonly meta: Meta
  readonly #source: Source
  readonly #buckets = new Map<string, Bucket>()
  /** The pages of the root, and of each bucket's first walk. */
  readonly #used: PageSet

  constructor(source: Source) {
    this.#source = source
    this.meta = readMeta(source)
    this.#used = new PageSet(this.meta.pageCount)
    for (const { key, value, isBucket } of this.#walk(this.meta.root, this.#used, 'its list of buckets')) {
      if (!isBucket || value.length < BUCKET_BYTES || value.length > this.meta.pageBytes)
        throw new UserError('its list of buckets is damaged')
      if (this.#buckets.size === BUCKETS_MAX) throw new UserError(`it has more than ${BUCKETS_MAX} buckets`)
      const root = numberAt(value, 0) || Buffer.from(value.subarray(BUCKET_BYTES))
      this.#buckets.set(key.toString('latin1'), { root, wasWalked: false })
    }
  }

  /** The names are sorted, and have one character for each byte. */
  get buckets(): string[] {
    return [...this.#buckets.keys()]
  }

  /** `entries` yields nothing for a bucket that does not exist. It refuses nested buckets, which etcd never makes. */
  *entries(name: string): Generator<Entry> {
    const bucket = this.#buckets.get(name)
    if (bucket === undefined) return
    const used = bucket.wasWalked ? new PageSet(this.meta.pageCount) : this.#used
    bucket.wasWalked = true
    const what = `its bucket ${JSON.stringify(name)}`
    for (const element of this.#walk(bucket.root, used, what)) {
      if (element.isBucket) throw new UserError(`${what} holds another bucket`)
      yield element
    }
  }

  /** `#walk` needs no keys of branches. The order of the leaves' keys shows whether the branches are right. */
  *#walk(root: number | Buffer, used: PageSet, what: string): Generator<Element> {
    /** For each level, the pages that are still to be read, the next one last. */
    const levels: (number | Buffer)[][] = [[root]]
    let previous: Buffer | undefined
    while (levels.length > 0) {
      const next = levels.at(-1)!.pop()
      if (next === undefined) {
        levels.pop()
        continue
      }
      const isInline = typeof next !== 'number'
      const page = isInline ? next : this.#read(next, used)
      const content = elementsOf(page) ?? (isInline ? undefined : childrenOf(page))
      if (content === undefined)
        throw new UserError(`${isInline ? 'the inline page' : `page ${next}`} of ${what} is damaged`)
      if ('children' in content) {
        if (levels.push(content.children.reverse()) > DEPTH_MAX)
          throw new UserError(`${what} is more than ${DEPTH_MAX} pages deep`)
        continue
      }
      for (const element of content.elements) {
        if (previous !== undefined && previous.compare(element.key) >= 0)
          throw new UserError(`the keys of ${what} are out of order`)
        previous = element.key
        yield element
      }
    }
  }

  /** `#read` returns a page together with its overflow pages. */
  #read(id: number, used: PageSet): Buffer {
    const { pageBytes, pageCount } = this.meta
    if (id < META_PAGES || id >= pageCount)
      throw new UserError(`it points to page ${id}, which is not one of its data pages`)
    const first = this.#readExactly(id * pageBytes, pageBytes)
    const count = 1 + first.readUInt32LE(HEADER.overflow)
    if (numberAt(first, HEADER.id) !== id || id + count > pageCount)
      throw new UserError(`the header of its page ${id} is damaged`)
    if (count * pageBytes > PAGE_BYTES_MAX)
      throw new UserError(`its page ${id} is larger than ${PAGE_BYTES_MAX / 2 ** 20} MiB`)
    for (let covered = id; covered < id + count; covered++)
      if (!used.add(covered)) throw new UserError(`its page ${covered} is used twice`)
    return count === 1 ? first : this.#readExactly(id * pageBytes, count * pageBytes)
  }

  #readExactly(offset: number, length: number): Buffer {
    const bytes = this.#source.read(offset, length)
    if (bytes.length < length) throw new UserError(`it is cut off at byte ${offset + bytes.length}`)
    return bytes
  }
}

/** `countOf` returns the number of elements, if the page is of this kind and has room for them. */
function countOf(page: Buffer, kind: number): number | undefined {
  if (page.length < HEADER.bytes || page.readUInt16LE(HEADER.flags) !== kind) return undefined
  const count = page.readUInt16LE(HEADER.count)
  return elementAt(count) <= page.length ? count : undefined
}

function elementAt(index: number): number {
  return HEADER.bytes + index * ELEMENT_BYTES
}

/** `childrenOf` returns undefined unless the page is a sound branch. */
function childrenOf(page: Buffer): { children: number[] } | undefined {
  const length = countOf(page, BRANCH_PAGE)
  if (length === undefined || length === 0) return undefined
  return { children: Array.from({ length }, (_, index) => numberAt(page, elementAt(index) + CHILD_AT)) }
}

/** `elementsOf` returns undefined unless the page is a sound leaf, whose keys and values follow each other. */
function elementsOf(page: Buffer): { elements: Element[] } | undefined {
  const count = countOf(page, LEAF_PAGE)
  if (count === undefined) return undefined
  const elements: Element[] = []
  for (let end = elementAt(count); elements.length < count;) {
    const at = elementAt(elements.length)
    const keyAt = at + page.readUInt32LE(at + LEAF.offset)
    const keyLength = page.readUInt32LE(at + LEAF.keyLength)
    if (keyAt !== end || keyLength === 0 || keyLength > KEY_BYTES_MAX) return undefined
    const valueAt = keyAt + keyLength
    end = valueAt + page.readUInt32LE(at + LEAF.valueLength)
    if (end > page.length) return undefined
    const isBucket = (page.readUInt32LE(at + LEAF.flags) & IS_BUCKET) !== 0
    elements.push({ key: page.subarray(keyAt, valueAt), value: page.subarray(valueAt, end), isBucket })
  }
  return { elements }
}

/** A `PageSet` has one bit for each page: 256 KiB for a file of 8 GiB. */
class PageSet {
  readonly #bits: Uint8Array

  constructor(pageCount: number) {
    this.#bits = new Uint8Array(Math.ceil(pageCount / 8))
  }

  /** `add` returns whether the page is new. */
  add(id: number): boolean {
    const [at, bit] = [Math.floor(id / 8), 1 << (id % 8)]
    const isNew = (this.#bits[at]! & bit) === 0
    this.#bits[at]! |= bit
    return isNew
  }
}
