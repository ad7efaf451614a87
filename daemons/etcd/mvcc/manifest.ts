// The store's part of a snapshot: docs/protocols/etcd-v3-storage.md, "Manifests".
import { crc32 } from 'node:zlib'
import { UserError } from '#lib/errors.ts'
import { readAlarm, writeAlarm } from './codec.ts'
import { asBuffer, FieldReader, FieldWriter } from './fields.ts'
import { damaged, tooNew } from './files/failure.ts'
import { SEGMENT_ENDING, SEGMENT_NAME } from './files/folder.ts'
import { SEGMENT_HEADER } from './files/segment.ts'
import type { Alarm, Lease } from './types.ts'

const VERSION = 1
const CHECKSUM_BYTES = 4
const NAME = 'the manifest of the v3 store'

export interface Manifest {
  revision: number
  compactRevision: number
  /** The last compaction that has freed all its records. */
  sweptRevision: number
  leases: readonly Lease[]
  alarms: readonly Alarm[]
  segments: readonly ListedSegment[]
}

/** A `ListedSegment` has the fields of a `Segment` at the manifest's moment. The file may be longer. */
export interface ListedSegment {
  name: string
  length: number
  checksum: number
  freed: Uint8Array
}

/** `encodeManifest` returns the stored form. */
export function encodeManifest(manifest: Manifest): Buffer {
  const writer = new FieldWriter()
  writer.byte(VERSION)
  writer.number(manifest.revision)
  writer.number(manifest.compactRevision)
  writer.number(manifest.sweptRevision)
  writer.count(manifest.leases.length)
  for (const { id, ttlSeconds, remainingSeconds } of manifest.leases) {
    writer.id(id)
    writer.number(ttlSeconds)
    writer.number(remainingSeconds)
  }
  writer.count(manifest.alarms.length)
  for (const alarm of manifest.alarms) writeAlarm(writer, alarm)
  writer.count(manifest.segments.length)
  for (const { name, length, checksum, freed } of manifest.segments) {
    writer.key(name)
    writer.count(length)
    writer.count(checksum >>> 0)
    writer.block(freed)
  }
  const bytes = writer.take(CHECKSUM_BYTES)
  bytes.writeUInt32LE(crc32(bytes.subarray(CHECKSUM_BYTES)), 0)
  return bytes
}

/**
 * `decodeManifest` reverses `encodeManifest`.
 *
 * @throws UserError with the code ECORRUPT or EVERSION
 */
export function decodeManifest(manifest: Uint8Array): Manifest {
  const bytes = asBuffer(manifest)
  if (bytes.length <= CHECKSUM_BYTES || bytes.readUInt32LE(0) !== crc32(bytes.subarray(CHECKSUM_BYTES)))
    throw damaged(NAME, 'it fails its checksum')
  const reader = new FieldReader(bytes, CHECKSUM_BYTES, 'it')
  const version = reader.byte()
  if (version !== VERSION) throw tooNew(NAME, version)
  try {
    const decoded = {
      revision: reader.number(),
      compactRevision: reader.number(),
      sweptRevision: reader.number(),
      leases: reader.list(readLease),
      alarms: reader.list(readAlarm),
      segments: reader.list(readSegment),
    }
    reader.end()
    return decoded
  } catch (error) {
    throw error instanceof UserError ? damaged(NAME, error.message) : error
  }
}

/**
 * `filesOf` lists the files that a manifest needs in the store's folder, and how much of each.
 *
 * @throws UserError for a manifest that is damaged or too new
 */
export function filesOf(manifest: Uint8Array): { name: string; bytes: number }[] {
  return decodeManifest(manifest).segments.map(({ name, length }) => ({
    name: name + SEGMENT_ENDING,
    bytes: length,
  }))
}

function readLease(reader: FieldReader): Lease {
  return { id: reader.id(), ttlSeconds: reader.number(), remainingSeconds: reader.number() }
}

function readSegment(reader: FieldReader): ListedSegment {
  const name = reader.key()
  const length = reader.count()
  if (!SEGMENT_NAME.test(name) || length <= SEGMENT_HEADER.length) reader.fail('lists an impossible segment')
  return { name, length, checksum: reader.count() | 0, freed: reader.block() }
}
