// Takes patches of format 2 apart and applies them in memory.
import { constants } from 'node:zlib'
import { Writer } from '../../../build/release/delta.ts'
import { encodePacket, patchesOfRoot } from '../../../build/release/diff2.ts'
import type { Base } from '../../../update-engine/release/delta.ts'
import { PACKET_HEAD_BYTES, Patch2, unpackExactly } from '../../../update-engine/release/patch2.ts'
import { chunked } from './mirror.ts'
import { packedImage, textOf } from './packed.ts'

const TEXTS = [0, 1, 2, 3].map(textOf)

/** `rebuilt` changes a text as a compiler changes a program: all of it moves, and addresses differ all over it. */
export function rebuilt(text: string): string {
  return `a fix${text.replaceAll(/(.{24})(.)/g, (_, kept, one) => kept + String.fromCharCode(one.charCodeAt(0) + 1))}`
}

/** A root and an initrd before and after a fix, for which format 2 is much smaller than format 1. */
export const UNFIXED = { root: packedImage(TEXTS), initrd: packedImage([textOf(7), textOf(8)]) }
export const FIXED = {
  root: packedImage(TEXTS.map(rebuilt)),
  initrd: packedImage([rebuilt(textOf(7)), textOf(8)]),
}

/** `largeRoot` unpacks to more than format 1 can hold. Each of its frames begins with `word`. */
export function largeRoot(word: string): Buffer {
  const texts = [0, 1, 2, 3, 4, 5].map(number => word + textOf(number).repeat(20))
  return packedImage(texts, { [constants.ZSTD_c_compressionLevel]: 3 })
}

/** `baseOf` throws a RangeError for a read outside the bytes. */
export function baseOf(bytes: Buffer): Base {
  const read = (target: Buffer, offset: number): void => {
    if (offset < 0 || offset + target.length > bytes.length) throw new RangeError(`a read at ${offset}`)
    bytes.copy(target, 0, offset)
  }
  return { length: bytes.length, read }
}

/** `applied` writes the parts of a patch into `target`, and returns it. */
export function applied(bytes: Buffer, old: Buffer, target: Buffer): Buffer {
  const patch = new Patch2(baseOf(bytes), old.length)
  const parts = patch.oldParts.map(({ offset, length, plainLength }) => {
    const part = Buffer.alloc(length)
    baseOf(old).read(part, offset)
    return plainLength === 0 ? part : unpackExactly(part, plainLength)
  })
  for (const { offset, pack } of patch.newParts(baseOf(Buffer.concat(parts)), target.length))
    target.set(pack(), offset)
  return target
}

/** `patchBetween` returns the patch that today's agent would take. */
export async function patchBetween(before: Buffer, after: Buffer): Promise<Buffer> {
  return (await patchesOfRoot(chunked(before), '', chunked(after)))[0]!.bytes
}

/** `streamOf` writes numbers as a patch has them. */
export function streamOf(numbers: readonly number[]): Buffer {
  const writer = new Writer()
  for (const number of numbers) writer.number(number)
  return writer.bytes
}

/** `streamsOf` unpacks all packets of a patch. */
export function streamsOf(patch: Buffer): Buffer[] {
  const streams: Buffer[] = []
  for (let at = 0; at < patch.length; at += PACKET_HEAD_BYTES + patch.readUInt32LE(at)) {
    const frame = patch.subarray(at + PACKET_HEAD_BYTES).subarray(0, patch.readUInt32LE(at))
    streams.push(unpackExactly(frame, patch.readUInt32LE(at + 4)))
  }
  return streams
}

/** `patchOf` is the inverse of `streamsOf`. */
export function patchOf(streams: readonly Buffer[]): Buffer {
  return Buffer.concat(streams.map(stream => encodePacket(stream, 1)))
}
