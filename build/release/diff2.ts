// The writer of patch format 2: docs/protocols/update.md, "Format 2".

import { hash } from 'node:crypto'
import { type ByteRange, cutRange } from '../../update-engine/agent/source.ts'
import { LEVEL_MAX, lengthOf, packFrame } from '../../update-engine/release/patch.ts'
import {
  type BasePart,
  COPY,
  LIMITS,
  PACKET_HEAD_BYTES,
  PATCH2_FORMAT,
  packWith,
  unpackExactly,
  WITH_CHECKSUM,
} from '../../update-engine/release/patch2.ts'
import type { ReleasePatch } from '../../update-engine/release/release.ts'
import { PIECE_BYTES } from '../../update-engine/release/sums.ts'
import { VERITY_BLOCK } from '../../update-engine/slots/verity.ts'
import { Matcher, Writer } from './delta.ts'
import { type ChunkedImage, describePatch, diffImages } from './diff.ts'
import { type Frame, listFrames, partsOf, type Readable } from './parts.ts'
import { lackingPieces } from './pieces.ts'

/** Parts are judged in groups of this length. With shorter ones, many chunks would be half patched and still fetched. */
const GROUP_BYTES = 64 * 1024
/** A group whose delta is larger than this share of its bytes is left to the chunks, which need no work and no room. */
const SHARE_MAX = 0.75
/** A section ends at about this size. Larger ones compress hardly better, and machines hold one in memory. */
const SECTION_BYTES = 1024 * 1024
/** The search for levels stops after it has packed this much in vain, as it would with another zstd in mkfs.erofs. */
const VAIN_BYTES_MAX = 64 * 1024 * 1024
/** An image has two levels. Short frames come out the same on several, and so bring in others. */
const LEVELS_KEPT = 4
const STREAMS = ['table', 'runs', 'gaps', 'differences', 'literals'] as const

type Section = Record<(typeof STREAMS)[number], Writer>

export interface PatchFile {
  entry: ReleasePatch
  bytes: Buffer
}

/** `Change` names the ranges that each file has and the other lacks, in rising order. */
export interface Change {
  removed: readonly ByteRange[]
  added: readonly ByteRange[]
}

/** `Differ` makes patches to one new file. It searches the file's frames and their levels only once for all of them. */
export class Differ {
  readonly #after: Readable
  #frames: Frame[] | undefined
  /** The offset of a frame → its packer; COPY if none gives its bytes. */
  readonly #packers = new Map<number, number>()
  /** The levels that have worked, the latest first. */
  #levels: number[] = []
  #vainBytes = 0

  constructor(after: Readable) {
    this.#after = after
  }

  /** `from` returns a patch for as much of the change as is worth it and fits the limits; undefined if that is nothing. */
  async from(
    before: Readable,
    { removed, added }: Change,
  ): Promise<{ bytes: Buffer; isWhole: boolean } | undefined> {
    if (added.length === 0) return undefined
    this.#frames ??= await listFrames(this.#after)
    const oldFrames = await listFrames(before)
    const old = within(partsOf(removed, oldFrames, this.#frames), LIMITS.baseBytes)
    const matcher = new Matcher(await readBase(before, old))
    const packets = [encodeOldParts(old)]
    let [section, end] = [emptySection(), 0]
    const flush = (): void => {
      if (section.table.length > 0) packets.push(encodeSection(section, LEVEL_MAX))
      section = emptySection()
    }
    const fresh = partsOf(added, this.#frames, oldFrames)
    let left = fresh.length
    for (const group of groupsOf(within(fresh, LIMITS.plainBytes))) {
      const own = await this.#describe(group, end, matcher)
      const bytes = sizeOf(own)
      if (bytes > LIMITS.sectionBytes || !isWorthIt(own, lengthOf(group))) continue
      if (sizeOf(section) + bytes > SECTION_BYTES) flush()
      for (const name of STREAMS) section[name].append(own[name].bytes)
      end = group.at(-1)!.offset + group.at(-1)!.length
      left -= group.length
      // The rest would not fit into the file.
      if (lengthOf(packets) > LIMITS.fileBytes) break
    }
    flush()
    const isWhole = left === 0 && lengthOf(packets) <= LIMITS.fileBytes
    while (lengthOf(packets) > LIMITS.fileBytes) packets.pop()
    return packets.length > 1 ? { bytes: Buffer.concat(packets), isWhole } : undefined
  }

  /** @param from the end of the part before the group */
  async #describe(group: readonly BasePart[], from: number, matcher: Matcher): Promise<Section> {
    const section = emptySection()
    let end = from
    for (const { offset, length, plainLength } of group) {
      const bytes = await this.#after.read(offset, length)
      const plain = plainLength === 0 ? undefined : unpackExactly(bytes, plainLength)
      const packer = plain === undefined ? COPY : this.#packerOf(offset, bytes, plain)
      section.table.number(offset - end)
      section.table.number(length)
      section.table.byte(packer)
      if (packer !== COPY) section.table.number(plainLength)
      matcher.describe(packer === COPY ? bytes : plain!, section)
      end = offset + length
    }
    return section
  }

  #packerOf(offset: number, frame: Buffer, plain: Buffer): number {
    const known = this.#packers.get(offset)
    if (known !== undefined) return known
    // RFC 8878, 3.1.1.1.1.5
    const flag = (frame[4]! & 4) === 0 ? 0 : WITH_CHECKSUM
    const all = Array.from({ length: LEVEL_MAX }, (_, index) => index + 1)
    const level = [...new Set([...this.#levels, ...all])].find((tried, index) => {
      if (index >= this.#levels.length && this.#vainBytes > VAIN_BYTES_MAX) return false
      const isSame = packWith(tried + flag, plain).equals(frame)
      if (!isSame && index >= this.#levels.length) this.#vainBytes += plain.length
      return isSame
    })
    if (level !== undefined) this.#levels = [...new Set([level, ...this.#levels])].slice(0, LEVELS_KEPT)
    const packer = level === undefined ? COPY : level + flag
    this.#packers.set(offset, packer)
    return packer
  }
}

/**
 * `patchesOfRoot` returns the patches from the root hash `from`, first the one that today's agent takes. Format 1 is
 * among them whenever it can be made, since released agents know no other.
 */
export async function patchesOfRoot(
  before: ChunkedImage,
  from: string,
  after: ChunkedImage,
  differ = new Differ(readableOf(after)),
): Promise<PatchFile[]> {
  const first = await diffImages(before, after)
  const second = await differ.from(readableOf(before), changeOf(before, after))
  const files = first === undefined ? [] : [{ entry: describePatch(from, first), bytes: first }]
  if (second === undefined) return files
  const { bytes, isWhole } = second
  // Format 1 always yields all chunks, and needs no room on STATE.
  if (first !== undefined && (!isWhole || first.length <= bytes.length)) return files
  return [{ entry: describePatch2('root', from, bytes), bytes }, ...files]
}

/** `changeOf` compares two images by their chunks, as a machine does. */
export function changeOf(before: ChunkedImage, after: ChunkedImage): Change {
  const own = ({ chunks }: ChunkedImage, other: ChunkedImage): ByteRange[] => {
    const known = new Set(other.chunks.map(({ sha256 }) => sha256.toString('hex')))
    return lackingPieces(chunks, known, Number.POSITIVE_INFINITY).map(({ start, blocks }) => ({
      offset: start * VERITY_BLOCK,
      length: blocks * VERITY_BLOCK,
    }))
  }
  return { removed: own(before, after), added: own(after, before) }
}

/** `patchesOfInitrd` returns one patch or none, for the pieces that differ at the same offset. */
export async function patchesOfInitrd(before: Buffer, after: Buffer): Promise<PatchFile[]> {
  const own = (file: Buffer, other: Buffer): ByteRange[] =>
    cutRange(file.length, PIECE_BYTES).filter(({ offset }) => {
      const end = offset + PIECE_BYTES
      return !file.subarray(offset, end).equals(other.subarray(offset, end))
    })
  const readable = (file: Buffer): Readable => ({
    size: file.length,
    read: async (offset, length) => file.subarray(offset, offset + length),
  })
  const change = { removed: own(before, after), added: own(after, before) }
  const bytes = (await new Differ(readable(after)).from(readable(before), change))?.bytes
  return bytes === undefined
    ? []
    : [{ entry: describePatch2('initrd', hash('sha256', before), bytes), bytes }]
}

/** `readableOf` gives an image its size. */
export function readableOf({ chunks, read }: ChunkedImage): Readable {
  return { size: chunks.reduce((sum, { blocks }) => sum + blocks * VERITY_BLOCK, 0), read }
}

/** `describePatch2` returns the entry of the release document for a patch from the file that has the hash `from`. */
export function describePatch2(file: string, from: string, patch: Buffer): ReleasePatch {
  const name = `${file}.${from.slice(0, 16)}.${PATCH2_FORMAT}.patch`
  return { format: PATCH2_FORMAT, from, name, size: patch.length, sha256: hash('sha256', patch) }
}

/** `within` returns the parts that fit the limits. It keeps the last ones, since our programs and Node lie there. */
function within(parts: readonly BasePart[], bytesMax: number): BasePart[] {
  let room = bytesMax
  const last = parts.findLastIndex(({ length, plainLength }) => {
    room -= Math.max(length, plainLength)
    return room < 0
  })
  return parts.slice(last + 1).slice(-LIMITS.parts)
}

async function readBase(before: Readable, parts: readonly BasePart[]): Promise<Buffer> {
  const base = Buffer.alloc(parts.reduce((sum, { length, plainLength }) => sum + (plainLength || length), 0))
  let at = 0
  for (const { offset, length, plainLength } of parts) {
    const bytes = await before.read(offset, length)
    at += (plainLength === 0 ? bytes : unpackExactly(bytes, plainLength)).copy(base, at)
  }
  return base
}

/** `groupsOf` joins parts that follow each other without a gap. */
function groupsOf(parts: readonly BasePart[]): BasePart[][] {
  const groups: BasePart[][] = []
  let [start, end] = [0, -1]
  for (const part of parts) {
    if (part.offset !== end || end - start >= GROUP_BYTES) {
      groups.push([])
      start = part.offset
    }
    groups.at(-1)!.push(part)
    end = part.offset + part.length
  }
  return groups
}

function isWorthIt(section: Section, length: number): boolean {
  const most = length * SHARE_MAX
  // The fastest level is a good enough estimate.
  return sizeOf(section) <= most || encodeSection(section, 1).length <= most
}

function emptySection(): Section {
  return Object.fromEntries(STREAMS.map(name => [name, new Writer()])) as Section
}

function sizeOf(section: Section): number {
  return lengthOf(Object.values(section))
}

function encodeOldParts(parts: readonly BasePart[]): Buffer {
  const table = new Writer()
  let end = 0
  for (const { offset, length, plainLength } of parts) {
    for (const value of [offset - end, length, plainLength]) table.number(value)
    end = offset + length
  }
  return encodePacket(table.bytes, LEVEL_MAX)
}

function encodeSection(section: Section, level: number): Buffer {
  return Buffer.concat(STREAMS.map(name => encodePacket(section[name].bytes, level)))
}

/** `encodePacket` compresses one stream. */
export function encodePacket(plain: Buffer, level: number): Buffer {
  const frame = packFrame(plain, level)
  const head = Buffer.alloc(PACKET_HEAD_BYTES)
  head.writeUInt32LE(frame.length, 0)
  head.writeUInt32LE(plain.length, 4)
  return Buffer.concat([head, frame])
}
