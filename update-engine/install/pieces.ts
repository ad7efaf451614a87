import { UserError } from '#lib/errors.ts'
import { FILE_NAME, Fields, SHA256 } from '../release/fields.ts'
import { parseStrict } from '../release/json.ts'
import { checkVersion } from '../release/version.ts'

/** A disk is written and checked in pieces of this size. */
export const PIECE_BYTES: number = 2 * 1024 * 1024
/** Pieces of a disk of 32 GiB. */
const PIECES_MAX = 16384
/** Larger than the boot files of any release; it is unpacked in memory. */
const FILE_BYTES_MAX = 512 * 1024 * 1024
const FORMAT = 1

/** A part of a disk, in bytes. */
export interface Extent {
  offset: number
  size: number
}

/**
 * All that an installer must know of an image: what its disk holds, piece by piece, and where it gets that from. An
 * installer that trusts this list need not trust anything it fetches.
 */
export interface InstallList {
  version: string
  /** The size of the whole disk in bytes. */
  size: number
  /** The root with its hash tree, which a machine that runs this version has already. */
  root: Extent
  state: Extent
  /** The other pieces that are not empty, one behind the other, packed with zstd. */
  file: { name: string; size: number; sha256: string }
  /** SHA-256 of each piece, the last of which may be shorter; undefined for one that holds zeros alone. */
  pieces: (string | undefined)[]
}

export type Origin = 'zeros' | 'root' | 'file'

/** Returns the origin of the piece with this index. */
export function originOf({ pieces, root }: Pick<InstallList, 'pieces' | 'root'>, index: number): Origin {
  if (pieces[index] === undefined) return 'zeros'
  const at = index * PIECE_BYTES
  return at >= root.offset && at < root.offset + root.size ? 'root' : 'file'
}

/** Bytes of the piece with this index. */
export function pieceSize({ size }: Pick<InstallList, 'size'>, index: number): number {
  return Math.min(PIECE_BYTES, size - index * PIECE_BYTES)
}

/** Encodes the list for `orlop-VERSION.install.json`. */
export function encodeInstallList(list: InstallList): string {
  const { version, size, root, state, file } = list
  const pieces = list.pieces.map(sum => sum ?? null)
  return `${JSON.stringify({ format: FORMAT, version, size, root, state, file, pieces })}\n`
}

/** Reads it back. @throws UserError saying what is wrong in `where` */
export function decodeInstallList(bytes: Uint8Array, where: string): InstallList {
  const fields = new Fields(parseStrict(bytes, where), where)
  const format = fields.integer('format', 1)
  if (format !== FORMAT)
    throw new UserError(`${where}: unknown format ${format}`, 'use files of the same version')
  const size = fields.integer('size', PIECE_BYTES)
  const extent = (name: string): Extent => {
    const part = fields.object(name)
    const offset = part.integer('offset', PIECE_BYTES, size)
    return { offset, size: part.integer('size', 1, size - offset) }
  }
  const file = fields.object('file')
  const list: InstallList = {
    version: fields.text('version', /^[^\n]{1,64}$/, 'a version'),
    size,
    root: extent('root'),
    state: extent('state'),
    file: {
      name: file.text('name', FILE_NAME, 'the name of a file'),
      size: file.integer('size', 1, FILE_BYTES_MAX),
      sha256: file.text('sha256', SHA256, 'a SHA-256 sum'),
    },
    pieces: fields.list('pieces', PIECES_MAX, readSum),
  }
  checkVersion(list.version, where)
  if (list.root.offset % PIECE_BYTES !== 0) throw new UserError(`${where}: root is not aligned to a piece`)
  if (list.pieces.length !== Math.ceil(size / PIECE_BYTES))
    throw new UserError(`${where}: ${list.pieces.length} pieces do not add up to ${size} bytes`)
  return list
}

function readSum(item: unknown, where: string): string | undefined {
  if (item === null) return undefined
  if (typeof item !== 'string' || !SHA256.test(item))
    throw new UserError(`${where} must be a SHA-256 sum or null`)
  return item
}
