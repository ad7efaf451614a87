import { ByteReader, writeVarint } from '../../store/bytes.ts'
import { decodeUsers } from '../../users/codec.ts'

/*
 * Part 2 of a snapshot. The manifest names the store's segments, which stay in their own folder.
 *
 *   version │ length of the users │ users │ manifest, or nothing
 */
const VERSION = 1
const HEAD_BYTES_MAX = 9

export interface V3Part {
  users: Uint8Array
  /** Undefined while the store has no files. */
  manifest: Uint8Array | undefined
}

/** `encodePart` returns the bytes of the part. */
export function encodePart({ users, manifest }: V3Part): Buffer {
  const head = Buffer.alloc(HEAD_BYTES_MAX)
  head[0] = VERSION
  const pieces = [head.subarray(0, writeVarint(head, users.length, 1)), users]
  return Buffer.concat(manifest === undefined ? pieces : [...pieces, manifest])
}

/** @throws UserError for bytes that are damaged, or written by a newer version; the store checks the manifest */
export function decodePart(bytes: Uint8Array): V3Part {
  const reader: ByteReader = new ByteReader(bytes, 'the v3 part of the snapshot')
  const version = reader.byte()
  if (version !== VERSION) reader.fail(`has format ${version}, which this version does not know`)
  const length = reader.varint()
  if (length > reader.left) reader.fail('is cut off')
  const start = bytes.length - reader.left
  const users = bytes.subarray(start, start + length)
  decodeUsers(users)
  return { users, manifest: length === reader.left ? undefined : bytes.subarray(start + length) }
}
