import { asBuffer } from './fields.ts'
import { damaged } from './files/failure.ts'
import { type Folder, HINT_ENDING, SEGMENT_ENDING, SEGMENT_NAME } from './files/folder.ts'
import { readHint } from './files/hint.ts'
import { call, type Task } from './files/lane.ts'
import { checksumAt, headBytesAt, keyAt, sizeAt } from './files/record.ts'
import { RESERVE_NAME } from './files/reserve.ts'
import { NONE, SEGMENT_HEADER, type Segment } from './files/segment.ts'
import { decodeManifest, type ListedSegment, type Manifest } from './manifest.ts'
import type { Parts } from './parts.ts'
import { State } from './state.ts'

/** `recover` loads the state of a manifest, if there is one, and then removes what a crash has left beside it. */
export function* recover(parts: Parts, bytes: Uint8Array | undefined): Task<State | undefined> {
  const { folder, tail } = parts
  const manifest = bytes === undefined ? undefined : decodeManifest(bytes)
  const names = new Set(yield* folder.list())
  const segments: Segment[] = []
  for (const { name } of manifest?.segments ?? []) {
    const segment = folder.segment(name)
    if (!names.has(name + SEGMENT_ENDING)) throw damaged(folder.path, `${name}${SEGMENT_ENDING} is missing`)
    segment.file = yield* folder.open(name + SEGMENT_ENDING)
    segments.push(segment)
  }
  const state = manifest === undefined ? undefined : yield* load(parts, manifest, segments, names)
  if (folder.isReadOnly) return state
  for (const { file, length } of segments)
    if ((yield* call<number>(done => file!.size(done))) > length)
      yield* call(done => file!.truncate(length, done))
  const listed = new Set(segments.map(({ name }) => name))
  for (const name of names) if (isLeftover(name, listed)) yield* folder.remove(name)
  if (names.has(RESERVE_NAME)) yield* state === undefined ? folder.remove(RESERVE_NAME) : tail.reserve.adopt()
  return state
}

function isLeftover(name: string, listed: ReadonlySet<string>): boolean {
  const ending = [SEGMENT_ENDING, HINT_ENDING].find(ending => name.endsWith(ending))
  const stem = ending === undefined ? '' : name.slice(0, -ending.length)
  return SEGMENT_NAME.test(stem) && !listed.has(stem)
}

/**
 * `load` builds a state from the open files of a manifest's segments.
 *
 * @param names the files of the folder, among which there may be hints
 */
export function* load(
  { folder, tail }: Parts,
  manifest: Manifest,
  segments: readonly Segment[],
  names: ReadonlySet<string>,
): Task<State> {
  const state = new State(tail, folder.limits)
  for (const lease of manifest.leases) state.leases.set(lease.id, { ...lease, keys: new Set() })
  for (const [at, segment] of segments.entries()) {
    yield* loadSegment(folder, state, segment, manifest.segments[at]!, names.has(segment.name + HINT_ENDING))
    state.segments.push(segment)
    state.bytes += segment.length
  }
  // The records cannot tell the revision: a restore may have raised it.
  state.revision = manifest.revision
  state.compactRevision = manifest.compactRevision
  state.sweptRevision = manifest.sweptRevision
  state.alarms = manifest.alarms
  return state
}

function* loadSegment(
  folder: Folder,
  state: State,
  segment: Segment,
  listed: ListedSegment,
  hasHint: boolean,
): Task {
  const header = yield* call<Uint8Array>(done => segment.file!.read(0, SEGMENT_HEADER.length, done))
  if (!asBuffer(header).equals(SEGMENT_HEADER))
    throw damaged(segment.path, 'it does not begin as a segment does')
  // The file may go on beyond the manifest's length, but that part was never synced, and the log has its changes.
  const end = listed.length
  if ((yield* call<number>(done => segment.file!.size(done))) < end)
    throw damaged(segment.path, `it ends before byte ${end}`)
  segment.written = end
  segment.synced = end
  // Nothing is appended after a restart, so the bytes that any manifest names never change.
  segment.isSealed = true
  const heads = hasHint ? yield* readHint(folder, listed) : undefined
  if (heads !== undefined) {
    segment.hint = 'stored'
    for (let at = 0; at < heads.length; at += headBytesAt(heads, at))
      loadRecord(state, segment, listed, heads, at)
  }
  while (segment.length < end) {
    const bytes = yield* segment.read(segment.length, end, folder.limits.sliceBytes)
    for (let at = 0; at < bytes.length; at += sizeAt(bytes, at)) loadRecord(state, segment, listed, bytes, at)
  }
  if (segment.checksum !== listed.checksum)
    throw damaged(segment.path, 'it has other records than the snapshot says')
}

function loadRecord(
  state: State,
  segment: Segment,
  { freed }: ListedSegment,
  bytes: Buffer,
  at: number,
): void {
  const position = segment.slots.length
  const isFreed = position >>> 3 < freed.length && (freed[position >>> 3]! & (1 << (position & 7))) !== 0
  if (isFreed) segment.free(segment.list(NONE, bytes, at), sizeAt(bytes, at), checksumAt(bytes, at))
  else state.admit(keyAt(bytes, at), segment, bytes, at)
}
