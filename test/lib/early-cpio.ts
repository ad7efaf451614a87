const HEADER_BYTES = 110
const REGULAR_FILE = 0o100000

/**
 * Finds a file as the kernel does before it unpacks the initrd: only in uncompressed cpio archives at its very start.
 * The search ends at the first bytes that are neither zeros nor a header.
 */
export function findEarlyFile(initrd: Buffer, path: string): { offset: number; bytes: Buffer } | undefined {
  const aligned = (offset: number): number => Math.ceil(offset / 4) * 4
  for (let at = 0; at + HEADER_BYTES < initrd.length;) {
    if (initrd[at] === 0) {
      at += 4
      continue
    }
    const header = initrd.toString('latin1', at, at + HEADER_BYTES)
    if (!/^07070[12][0-9a-f]{104}$/i.test(header)) return undefined
    const field = (index: number): number => Number.parseInt(header.slice(6 + 8 * index, 14 + 8 * index), 16)
    const [mode, size, nameSize] = [field(1), field(6), field(11)]
    const offset = aligned(at + HEADER_BYTES + nameSize)
    const name = initrd.toString('latin1', at + HEADER_BYTES, at + HEADER_BYTES + nameSize - 1)
    if (name === path && (mode & 0o170000) === REGULAR_FILE)
      return { offset, bytes: initrd.subarray(offset, offset + size) }
    at = aligned(offset + size)
  }
  return undefined
}
