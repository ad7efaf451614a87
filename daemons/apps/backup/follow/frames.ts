/*
 * A home sends these frames, and its backup machine stores them unchanged: docs/protocols/apps-follow.md, "Streams".
 *
 *   frame    length:4 nonce:12 sealed tag:16           AES-256-GCM; the length counts all that follows it
 *   sealed   at:8 last:8 crc:8 end:8 time:8 begun:8 log     the numbers are doubles, little-endian
 */

import { createCipheriv, createDecipheriv, hkdfSync } from 'node:crypto'
import { UserError } from '#lib/errors.ts'
import type { Cursor } from './wal.ts'

/** The status by which a backup machine says that it lacks what it has acknowledged. The stream ends. */
export const GONE = 410
export const NO_ROOM = 507
export const NONCE_BYTES = 12
/** A frame is closed when it has this much of the log. */
export const BATCH_BYTES = 2 << 20
/** PostgreSQL allows 1 GB, and writes a few pages' worth unless it is told to. A longer record ends its stream. */
export const RECORD_BYTES_MAX = 16 << 20
const FRAME_BYTES_MAX = BATCH_BYTES + RECORD_BYTES_MAX + 1024
const [LENGTH_BYTES, TAG_BYTES, NUMBERS_BYTES] = [4, 16, 48]
const CIPHER = 'aes-256-gcm'
const FORMAT = 1
const ID = /^[0-9a-f]{16}$/
const PLACE_LENGTH_MAX = 2048

/** `Stream` is the log of one database from one moment on, without a gap or a new start. */
export interface Stream {
  id: string
  /** The key of the datum, and the path of the database within it. */
  place: string
  generation: number
  /** The number of the last backup that was begun before it. It serves only later ones. */
  after: number
}

export interface Frame {
  from: Cursor
  /** The `at` of the next frame. */
  end: number
  /** By the home's clock. Each record that was written before then is in this frame or an earlier one. */
  time: number
  /** The number of the last backup that was begun before `log` had been read. Each later backup has all of it. */
  begun: number
  /** Whole records, with the headers of their pages. Without any, the frame only brings the time. */
  log: Buffer
}

/** `encodeStream` returns the text that opens a connection, and is stored beside the frames. */
export function encodeStream({ id, place, generation, after }: Stream): string {
  return JSON.stringify({ format: FORMAT, id, place, generation, after })
}

/** `decodeStream` returns undefined for a text that is damaged, or of a newer release. */
export function decodeStream(text: string): Stream | undefined {
  try {
    const { format, id, place, generation, after } = JSON.parse(text)
    const isValid =
      format === FORMAT &&
      [id, place].every(word => typeof word === 'string') &&
      ID.test(id) &&
      place.length <= PLACE_LENGTH_MAX &&
      [generation, after].every(number => Number.isSafeInteger(number) && number >= 0)
    return isValid ? { id, place, generation, after } : undefined
  } catch {
    return undefined
  }
}

/** `keyFor` returns a key that opens no other stream, and not this one if its description is changed. */
export function keyFor(password: string, app: string, stream: Stream): Buffer {
  return Buffer.from(hkdfSync('sha256', password, encodeStream(stream), `log of ${app}`, 32))
}

/** `seal` encrypts a frame. The nonce must be random. The parts are not joined, which would copy the log. */
export function seal({ from, end, time, begun, log }: Frame, key: Buffer, nonce: Buffer): Buffer[] {
  const [length, numbers] = [Buffer.alloc(LENGTH_BYTES), Buffer.alloc(NUMBERS_BYTES)]
  for (const [at, number] of [from.at, from.last, from.crc, end, time, begun].entries())
    numbers.writeDoubleLE(number, 8 * at)
  length.writeUInt32LE(NONCE_BYTES + NUMBERS_BYTES + log.length + TAG_BYTES)
  const cipher = createCipheriv(CIPHER, key, nonce)
  const [head, body] = [Buffer.concat([length, nonce, cipher.update(numbers)]), cipher.update(log)]
  return [head, body, Buffer.concat([cipher.final(), cipher.getAuthTag()])]
}

/** `unseal` returns undefined for a frame that is damaged, or has another key. */
export function unseal(bytes: Buffer, key: Buffer): Frame | undefined {
  const [bodyAt, tagAt] = [LENGTH_BYTES + NONCE_BYTES, bytes.length - TAG_BYTES]
  if (tagAt < bodyAt + NUMBERS_BYTES) return undefined
  const decipher = createDecipheriv(CIPHER, key, bytes.subarray(LENGTH_BYTES, bodyAt))
  const plain = decipher.setAuthTag(bytes.subarray(tagAt)).update(bytes.subarray(bodyAt, tagAt))
  try {
    decipher.final()
  } catch {
    return undefined
  }
  const number = (at: number): number => plain.readDoubleLE(8 * at)
  const from = { at: number(0), last: number(1), crc: number(2) }
  return { from, end: number(3), time: number(4), begun: number(5), log: plain.subarray(NUMBERS_BYTES) }
}

/**
 * `cutFrames` gives each sealed frame as soon as it is whole. One that is cut off is left out.
 *
 * @param onUsed gets each piece of the input, and each frame, once nothing here refers to it
 * @throws UserError
 */
export async function* cutFrames(
  input: AsyncIterable<Buffer> | Iterable<Buffer>,
  onUsed: (bytes: Buffer) => void = () => {},
): AsyncGenerator<Buffer> {
  const length = Buffer.alloc(LENGTH_BYTES)
  let [frame, filled]: [Buffer, number] = [length, 0]
  for await (const piece of input) {
    for (let at = 0; at < piece.length;) {
      const count = piece.copy(frame, filled, at)
      ;[at, filled] = [at + count, filled + count]
      if (frame === length && filled === LENGTH_BYTES) {
        const wanted = LENGTH_BYTES + length.readUInt32LE(0)
        if (wanted > FRAME_BYTES_MAX) throw new UserError('a frame of the log has an invalid length')
        frame = Buffer.allocUnsafe(wanted)
        length.copy(frame)
      }
      if (frame === length || filled < frame.length) continue
      yield frame
      onUsed(frame)
      ;[frame, filled] = [length, 0]
    }
    onUsed(piece)
  }
}
