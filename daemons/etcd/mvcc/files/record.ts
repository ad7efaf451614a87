// One change of one key, as segments hold it: docs/protocols/etcd-v3-storage.md, "Segments".
import { crc32 } from 'node:zlib'
import type { KeyValue } from '../types.ts'

/** `AT` gives the offsets of a record's fields. The key follows them, and the value fills the rest. */
export const AT = { checksum: 0, size: 4, keyLength: 8, mod: 12, create: 20, version: 28, lease: 36, key: 44 }

/** `recordBytes` returns the size of a record. */
export function recordBytes({ key, value }: KeyValue): number {
  return AT.key + key.length + value.length
}

/** `writeRecord` writes the same bytes on every member, so that their checksum also serves as the record's hash. */
export function writeRecord(bytes: Buffer, at: number, kv: KeyValue): void {
  const size = recordBytes(kv)
  bytes.writeUInt32LE(size, at + AT.size)
  bytes.writeUInt32LE(kv.key.length, at + AT.keyLength)
  bytes.writeDoubleLE(kv.modRevision, at + AT.mod)
  bytes.writeDoubleLE(kv.createRevision, at + AT.create)
  bytes.writeDoubleLE(kv.version, at + AT.version)
  if (kv.lease === 0n) bytes.writeDoubleLE(0, at + AT.lease)
  else bytes.writeBigInt64LE(kv.lease, at + AT.lease)
  bytes.write(kv.key, at + AT.key, 'latin1')
  bytes.set(kv.value, at + AT.key + kv.key.length)
  bytes.writeUInt32LE(computeChecksum(bytes, at, size), at + AT.checksum)
}

/** `computeChecksum` covers all of a record but the checksum's own field. */
export function computeChecksum(bytes: Buffer, at: number, size: number): number {
  return crc32(new Uint8Array(bytes.buffer, bytes.byteOffset + at + AT.size, size - AT.size))
}

/** `checksumAt` reads the stored checksum of the record at `at`. */
export function checksumAt(bytes: Buffer, at: number): number {
  return bytes.readUInt32LE(at + AT.checksum)
}

/** `sizeAt` reads the size of the record at `at`. */
export function sizeAt(bytes: Buffer, at: number): number {
  return bytes.readUInt32LE(at + AT.size)
}

/** `headBytesAt` returns the size of the record at `at` without its value. */
export function headBytesAt(bytes: Buffer, at: number): number {
  return AT.key + bytes.readUInt32LE(at + AT.keyLength)
}

/** `keyAt` copies the key of the record at `at`. */
export function keyAt(bytes: Buffer, at: number): string {
  return bytes.toString('latin1', at + AT.key, at + headBytesAt(bytes, at))
}
