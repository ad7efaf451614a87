import { hash } from 'node:crypto'
import type { ReleaseFile } from './release.ts'

// `NAME.sums` lists the SHA-256 of each piece of a kernel or initrd: docs/protocols/update.md, "Kernel and initrd".

/** A piece has this many bytes, except the last one of a file. */
export const PIECE_BYTES = 32 * 1024
const SUM_BYTES = 32

export interface Piece {
  offset: number
  length: number
  sha256: Buffer
}

/** `sumsBytesOf` gives the length of the list for a file of this size. */
export function sumsBytesOf(size: number): number {
  return Math.ceil(size / PIECE_BYTES) * SUM_BYTES
}

/** `describeBootFile` gives a file's entry in the release document, and the content of its list. */
export function describeBootFile(
  name: string,
  bytes: Uint8Array,
): { file: Required<ReleaseFile>; sums: Buffer } {
  const hashes: Buffer[] = []
  for (let at = 0; at < bytes.length; at += PIECE_BYTES)
    hashes.push(hash('sha256', bytes.subarray(at, at + PIECE_BYTES), 'buffer'))
  const sums = Buffer.concat(hashes)
  const list = { name: `${name}.sums`, sha256: hash('sha256', sums) }
  return { file: { name, size: bytes.length, sha256: hash('sha256', bytes), sums: list }, sums }
}

/** `decodeSums` reads a list of `sumsBytesOf(size)` bytes, whose own hash the caller has checked. */
export function decodeSums(sums: Buffer, size: number): Piece[] {
  return Array.from({ length: sums.length / SUM_BYTES }, (_, index) => ({
    offset: index * PIECE_BYTES,
    length: Math.min(PIECE_BYTES, size - index * PIECE_BYTES),
    sha256: sums.subarray(index * SUM_BYTES, (index + 1) * SUM_BYTES),
  }))
}
