// The first two pages of a file of bbolt: docs/protocols/etcd-original-snapshot.md, "Pages".
import { UserError } from '#lib/errors.ts'

/** A `Source` is a file that can be read anywhere. */
export interface Source {
  readonly sizeBytes: number
  /** `read` returns fewer bytes only at the file's end. The caller may keep them. */
  read(offset: number, length: number): Buffer
}

export interface Meta {
  pageBytes: number
  /** The file may be longer than its pages. */
  pageCount: number
  root: number
  /** The other meta page is damaged, so this one may be the older. */
  isAlone: boolean
}

const MAGIC = 0xed0cdaed
const VERSION = 2
const AT = { magic: 16, version: 20, pageBytes: 24, root: 32, pageCount: 56, transaction: 64, checksum: 72 }
const META_BYTES = 80
/** Pages have the size of those of the machine that made the file. bbolt itself tries these: 1 KiB to 16 MiB. */
const PAGE_SIZES = Array.from({ length: 15 }, (_, power) => 1024 << power)
const FNV = { basis: 0xcbf29ce484222325n, prime: 0x100000001b3n }

/** `isBolt` tells whether one of the two meta pages has bbolt's magic number. */
export function isBolt(source: Source): boolean {
  return [0, ...PAGE_SIZES].some(offset => hasMagic(source.read(offset, META_BYTES)))
}

/**
 * `readMeta` returns the valid meta page of the later transaction.
 *
 * @throws UserError with the reason alone, if there is none or the file is shorter than it says
 */
export function readMeta(source: Source): Meta {
  const first = validAt(source, 0)
  const offsets = first === undefined ? PAGE_SIZES : [first.readUInt32LE(AT.pageBytes)]
  const second = offsets.map(offset => validAt(source, offset)).find(page => page !== undefined)
  const pages = [first, second].filter(page => page !== undefined)
  const [page] = pages.sort((a, b) => numberAt(b, AT.transaction) - numberAt(a, AT.transaction))
  if (page === undefined) throw new UserError('both of its meta pages are damaged')
  const version = page.readUInt32LE(AT.version)
  if (version !== VERSION)
    throw new UserError(`it has format ${version} of bbolt, and only ${VERSION} is known`)
  const pageBytes = page.readUInt32LE(AT.pageBytes)
  if (!PAGE_SIZES.includes(pageBytes)) throw new UserError(`its pages cannot have ${pageBytes} bytes`)
  const pageCount = numberAt(page, AT.pageCount)
  if (pageCount * pageBytes > source.sizeBytes)
    throw new UserError(`it is cut off at byte ${source.sizeBytes} of ${pageCount * pageBytes}`)
  return { pageBytes, pageCount, root: numberAt(page, AT.root), isAlone: pages.length === 1 }
}

/** `numberAt` reads a little-endian u64. It is inexact only far beyond the pages of any file. */
export function numberAt(bytes: Buffer, at: number): number {
  return bytes.readUInt32LE(at) + bytes.readUInt32LE(at + 4) * 2 ** 32
}

/** `checksumOfMeta` is the 64-bit FNV-1a of a meta page's fields. */
export function checksumOfMeta(page: Buffer): bigint {
  let hash = FNV.basis
  for (const byte of page.subarray(AT.magic, AT.checksum))
    hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * FNV.prime)
  return hash
}

function validAt(source: Source, offset: number): Buffer | undefined {
  const page = source.read(offset, META_BYTES)
  return hasMagic(page) && page.readBigUInt64LE(AT.checksum) === checksumOfMeta(page) ? page : undefined
}

function hasMagic(page: Buffer): boolean {
  return page.length === META_BYTES && page.readUInt32LE(AT.magic) === MAGIC
}
