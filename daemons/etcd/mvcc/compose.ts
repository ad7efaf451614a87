// An export of records that no store of ours holds: docs/protocols/etcd-v3-storage.md, "Exports".
import { LENGTH_BYTES } from './export.ts'
import { checksumAt, recordBytes, sizeAt, writeRecord } from './files/record.ts'
import { SEGMENT_HEADER, SEGMENT_RECORDS_MAX } from './files/segment.ts'
import { type Limits, limitsOf } from './limits.ts'
import { encodeManifest, type ListedSegment, type Manifest } from './manifest.ts'
import type { KeyValue } from './types.ts'

/** The receiver gives the segments their names. */
const NO_NAME = '0'.repeat(16)

/** A `ComposedExport` makes its pieces as they are read, once. */
export interface ComposedExport {
  totalBytes: number
  pieces: Iterable<Uint8Array>
}

/**
 * `planSegments` divides records into segments as a store would. An export begins with this list, so it takes two passes
 * over the records, of which none is kept.
 *
 * @param records in the order of their revisions
 */
export function planSegments(records: Iterable<KeyValue>, limits: Limits = limitsOf()): ListedSegment[] {
  const segments: ListedSegment[] = []
  let segment: ListedSegment | undefined
  let count = 0
  for (const bytes of pack(records, limits.sliceBytes))
    for (let at = 0; at < bytes.length; at += sizeAt(bytes, at)) {
      if (segment === undefined || segment.length >= limits.segmentBytes || count === SEGMENT_RECORDS_MAX) {
        segment = { name: NO_NAME, length: SEGMENT_HEADER.length, checksum: 0, freed: new Uint8Array(0) }
        segments.push(segment)
        count = 0
      }
      segment.length += sizeAt(bytes, at)
      segment.checksum = (segment.checksum + checksumAt(bytes, at)) | 0
      count += 1
    }
  return segments
}

/**
 * `composeExport` makes the stream for `HostedStore.receive`. The records may include those that the compaction has
 * superseded: the receiver sweeps them all.
 *
 * @param records the receiver refuses other ones than `planSegments` has seen
 */
export function composeExport(
  state: Omit<Manifest, 'sweptRevision' | 'alarms'>,
  records: Iterable<KeyValue>,
): ComposedExport {
  const manifest = encodeManifest({ ...state, sweptRevision: -1, alarms: [] })
  const length = Buffer.alloc(LENGTH_BYTES)
  length.writeUInt32LE(manifest.length)
  function* pieces(): Generator<Uint8Array> {
    yield length
    yield manifest
    yield* pack(records, limitsOf().sliceBytes)
  }
  const totalBytes = state.segments.reduce(
    (bytes, segment) => bytes + segment.length - SEGMENT_HEADER.length,
    LENGTH_BYTES + manifest.length,
  )
  return { totalBytes, pieces: pieces() }
}

/** `pack` yields whole records, in pieces of at most `pieceBytes` unless one record is larger. */
function* pack(records: Iterable<KeyValue>, pieceBytes: number): Generator<Buffer> {
  let piece = Buffer.alloc(0)
  let used = 0
  for (const kv of records) {
    const size = recordBytes(kv)
    if (used + size > piece.length) {
      if (used > 0) yield piece.subarray(0, used)
      piece = Buffer.allocUnsafe(Math.max(size, pieceBytes))
      used = 0
    }
    writeRecord(piece, used, kv)
    used += size
  }
  if (used > 0) yield piece.subarray(0, used)
}
