// A segment's records without their values: docs/protocols/etcd-v3-storage.md, "Hints".
import { crc32 } from 'node:zlib'
import { asBuffer } from '../fields.ts'
import { type Folder, HINT_ENDING } from './folder.ts'
import { call, type Task } from './lane.ts'
import { headBytesAt, sizeAt } from './record.ts'
import { SEGMENT_HEADER, type Segment } from './segment.ts'

const MAGIC = Buffer.from('orlophnt\x01\0\0\0', 'latin1')
const AT = { checksum: 12, length: 16, segmentChecksum: 24, heads: 28 }
/** A hint is worth having if it is at most this part of its segment. That also bounds the memory to make one. */
const HINT_PART_MAX = 1 / 4

/** `deservesHint` tells whether a hint would shorten a restart. */
export function deservesHint(segment: Segment, bytesMin: number): boolean {
  return segment.length >= bytesMin && segment.headBytes <= segment.length * HINT_PART_MAX
}

/** `writeHint` reads a sealed segment, because memory has only the living records, and older manifests need more. */
export function* writeHint(folder: Folder, segment: Segment): Task {
  const hint = Buffer.allocUnsafeSlow(AT.heads + segment.headBytes)
  let end = AT.heads
  for (let offset = SEGMENT_HEADER.length; offset < segment.length;) {
    const bytes = yield* segment.read(offset, segment.length, folder.limits.sliceBytes)
    for (let at = 0; at < bytes.length; at += sizeAt(bytes, at))
      end += bytes.copy(hint, end, at, at + headBytesAt(bytes, at))
    offset += bytes.length
  }
  MAGIC.copy(hint)
  hint.writeDoubleLE(segment.length, AT.length)
  hint.writeInt32LE(segment.checksum, AT.segmentChecksum)
  hint.writeUInt32LE(crc32(hint.subarray(AT.length)), AT.checksum)
  yield* folder.createWhole(segment.name + HINT_ENDING, function* (file) {
    yield* call(done => file.write(0, [hint], done))
    yield* call(done => file.sync(done))
  })
  segment.hint = 'stored'
}

/** `readHint` returns the heads of a segment's records, or removes a hint that does not fit the segment. */
export function* readHint(
  folder: Folder,
  segment: { name: string; length: number; checksum: number },
): Task<Buffer | undefined> {
  const name = segment.name + HINT_ENDING
  const file = yield* folder.open(name)
  const size = Math.min(yield* call<number>(done => file.size(done)), AT.heads + segment.length * 2)
  const hint = asBuffer(yield* call<Uint8Array>(done => file.read(0, size, done)))
  yield* folder.closeFile(file)
  if (!isWhole(hint)) {
    folder.note(`${folder.path}/${name} is damaged or incomplete: reading its segment instead`)
  } else {
    // The segment may have grown after the snapshot. Its hint then has records that the log will bring again.
    const isCurrent =
      hint.readDoubleLE(AT.length) === segment.length &&
      hint.readInt32LE(AT.segmentChecksum) === segment.checksum
    if (isCurrent) return hint.subarray(AT.heads)
  }
  yield* folder.remove(name)
  return undefined
}

function isWhole(hint: Buffer): boolean {
  if (hint.length < AT.heads || !hint.subarray(0, MAGIC.length).equals(MAGIC)) return false
  return hint.readUInt32LE(AT.checksum) === crc32(hint.subarray(AT.length))
}
