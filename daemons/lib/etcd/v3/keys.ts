/** Keys and values are bytes. Text stands for its UTF-8. */
export type Bytes = string | Uint8Array

/** As the end of a range, `ZERO` means all keys from its start on. As the start it is the smallest key. */
export const ZERO: Uint8Array = Uint8Array.of(0)

/** `bytesOf` returns the bytes of a key or value. */
export function bytesOf(data: Bytes): Uint8Array {
  return typeof data === 'string' ? Buffer.from(data) : data
}

/** `textOf` reads bytes as UTF-8. */
export function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString()
}

/** `prefixRange` returns the range of all keys that begin with `prefix`. */
export function prefixRange(prefix: Bytes): { key: Uint8Array; rangeEnd: Uint8Array } {
  const key = bytesOf(prefix)
  const last = key.findLastIndex(byte => byte < 0xff)
  if (last < 0) return { key: key.length === 0 ? ZERO : key, rangeEnd: ZERO }
  const rangeEnd = Uint8Array.from(key.subarray(0, last + 1))
  rangeEnd[last]!++
  return { key, rangeEnd }
}
