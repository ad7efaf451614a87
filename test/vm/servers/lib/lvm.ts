// The head of a physical volume of LVM2, which its own tools write only to block devices.

import { crc32 } from 'node:zlib'

export const [VOLUME_GROUP, VOLUME] = ['system', 'root']

const SECTOR = 512
/** The label and the metadata take the first MiB, and the extents follow. */
const HEAD_BYTES = 2 ** 20
const EXTENT_MIB = 4
const [LABEL_AT, METADATA_AT] = [SECTOR, 4096]
const CRC_START = 0xf597a6cf

const idOf = (letter: string) => [6, 4, 4, 4, 4, 4, 6].map(length => letter.repeat(length)).join('-')
/** LVM's checksum is CRC-32 with a start of its own, and without the inversions. */
const checksum = (bytes: Buffer) => ~crc32(bytes, ~CRC_START >>> 0) >>> 0

/** `physicalVolumeHead` describes a group with one linear volume of this size, which begins one MiB into the partition. */
export function physicalVolumeHead(volumeMib: number): Buffer {
  const head = Buffer.alloc(HEAD_BYTES)
  const deviceBytes = HEAD_BYTES + volumeMib * 2 ** 20
  const putLongs = (at: number, values: number[]) => {
    for (const [index, value] of values.entries()) head.writeBigUInt64LE(BigInt(value), at + 8 * index)
  }
  head.write('LABELONE', LABEL_AT)
  putLongs(LABEL_AT + 8, [LABEL_AT / SECTOR])
  head.writeUInt32LE(32, LABEL_AT + 20)
  head.write(`LVM2 001${idOf('p').replaceAll('-', '')}`, LABEL_AT + 24)
  // The size is followed by the lists of data areas and of metadata areas. Each ends with a pair of zeros.
  putLongs(LABEL_AT + 64, [deviceBytes, HEAD_BYTES, 0, 0, 0, METADATA_AT, HEAD_BYTES - METADATA_AT, 0, 0])
  // The header's extension has version 2, and says that the volume is in use.
  head.writeUInt32LE(2, LABEL_AT + 136)
  head.writeUInt32LE(1, LABEL_AT + 140)
  head.writeUInt32LE(checksum(head.subarray(LABEL_AT + 20, LABEL_AT + SECTOR)), LABEL_AT + 16)

  const text = Buffer.from(`${metadata(deviceBytes, volumeMib / EXTENT_MIB)}\0`)
  text.copy(head, METADATA_AT + SECTOR)
  head.write(' LVM2 x[5A%r0N*>', METADATA_AT + 4)
  head.writeUInt32LE(1, METADATA_AT + 20)
  putLongs(METADATA_AT + 24, [METADATA_AT, HEAD_BYTES - METADATA_AT, SECTOR, text.length, checksum(text)])
  head.writeUInt32LE(checksum(head.subarray(METADATA_AT + 4, METADATA_AT + SECTOR)), METADATA_AT)
  return head
}

function metadata(deviceBytes: number, extents: number): string {
  return `${VOLUME_GROUP} {
id = "${idOf('g')}"
seqno = 1
format = "lvm2"
status = ["RESIZEABLE", "READ", "WRITE"]
extent_size = ${(EXTENT_MIB * 2 ** 20) / SECTOR}
max_lv = 0
max_pv = 0
physical_volumes {
pv0 {
id = "${idOf('p')}"
status = ["ALLOCATABLE"]
dev_size = ${deviceBytes / SECTOR}
pe_start = ${HEAD_BYTES / SECTOR}
pe_count = ${extents}
}
}
logical_volumes {
${VOLUME} {
id = "${idOf('v')}"
status = ["READ", "WRITE", "VISIBLE"]
segment_count = 1
segment1 {
start_extent = 0
extent_count = ${extents}
type = "striped"
stripe_count = 1
stripes = [
"pv0", 0
]
}
}
}
}
contents = "Text Format Volume Group"
version = 1
`
}
