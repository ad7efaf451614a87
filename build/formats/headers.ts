export const VHD_FOOTER_BYTES = 512
export const VHD_COOKIE = 'conectix'

/** Offsets in the footer of a VHD, and in the header of GNU tar's old format. */
const VHD = { time: 24, checksum: 64, id: 68 }
const TAR = { mode: 100, size: 124, time: 136, checksum: 148, type: 156, magic: 257, map: 386, realSize: 483 }
const TAR_BLOCK_BYTES = 512
const TAR_RECORD_BYTES = 20 * TAR_BLOCK_BYTES
const NUMBER_BYTES = 12
const GIB = 1024 ** 3

/** Returns the footer of a VHD without its time, and with this id of 16 bytes. */
export function settledFooter(footer: Buffer, id: Buffer): Buffer {
  const settled = Buffer.from(footer)
  settled.writeUInt32BE(0, VHD.time)
  settled.writeUInt32BE(0, VHD.checksum)
  id.copy(settled, VHD.id)
  settled.writeUInt32BE(~sumOf(settled) >>> 0, VHD.checksum)
  return settled
}

/**
 * Returns the bytes before and after a disk in GCE's archive. That is what `tar --format=oldgnu --sparse` makes of a file
 * `disk.raw`, which a hole fills up to whole GiB.
 */
export function gceFrame(diskBytes: number): { head: Buffer; tail: Buffer } {
  const whole = Math.ceil(diskBytes / GIB) * GIB
  const head = Buffer.alloc(TAR_BLOCK_BYTES)
  head.write('disk.raw')
  head.write(['0000600', '0000000', '0000000'].join('\0'), TAR.mode)
  tarNumber(diskBytes).copy(head, TAR.size)
  tarNumber(0).copy(head, TAR.time)
  head.write('S', TAR.type)
  head.write('ustar  ', TAR.magic)
  // The map has the offset and length of each piece. An empty piece marks the end of the file.
  Buffer.concat([0, diskBytes, whole, 0].map(tarNumber)).copy(head, TAR.map)
  tarNumber(whole).copy(head, TAR.realSize)
  head.fill(' ', TAR.checksum, TAR.type)
  head.write(`${sumOf(head).toString(8).padStart(6, '0')}\0`, TAR.checksum)
  const used = head.length + diskBytes
  const end = Math.ceil((used + 2 * TAR_BLOCK_BYTES) / TAR_RECORD_BYTES) * TAR_RECORD_BYTES
  return { head, tail: Buffer.alloc(end - used) }
}

/** A number is octal below 8 GiB, and else binary with the first bit set. */
function tarNumber(value: number): Buffer {
  if (value < 8 * GIB) return Buffer.from(`${value.toString(8).padStart(NUMBER_BYTES - 1, '0')}\0`)
  return Buffer.from(`80${value.toString(16).padStart(2 * (NUMBER_BYTES - 1), '0')}`, 'hex')
}

function sumOf(bytes: Buffer): number {
  return bytes.reduce((sum, byte) => sum + byte, 0)
}
