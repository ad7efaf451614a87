import { createHash } from 'node:crypto'
import type { Content } from './entry.ts'

/** Reads a part of a file: up to `length` bytes from `offset`, fewer at its end. */
export type ReadAt = (offset: number, length: number) => Uint8Array

/** The length in bytes. */
export function sizeOf(content: Content): number {
  return content.kind === 'bytes' ? content.bytes.length : content.size
}

/** SHA-256 of the content, in hex; for blobs it is known and nothing is read. */
export function hashOf(content: Content): string {
  return content.kind === 'bytes' ? createHash('sha256').update(content.bytes).digest('hex') : content.sha256
}
