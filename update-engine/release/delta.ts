// A delta of bsdiff's kind: docs/protocols/update.md, "Deltas". A rebuilt program is the old one, shifted, with
// other addresses in it. So a delta copies long runs that mostly agree, and then corrects single bytes.

import { UserError } from '#lib/errors.ts'

/** Seven bytes of a number hold 49 bits, which is more than any offset and still exact. */
const NUMBER_BYTES_MAX = 7

/** `Streams` keeps each kind of data apart, because like bytes compress better together. */
export interface Streams<T> {
  runs: T
  gaps: T
  differences: T
  literals: T
}

/** `Base` holds the bytes that runs copy from. */
export interface Base {
  length: number
  /** Fills `target`. The caller has checked the range. */
  read(target: Buffer, offset: number): void
}

/** `Reader` takes numbers and bytes from a stream, and refuses any that are out of range. All methods throw UserError. */
export class Reader {
  readonly #bytes: Buffer
  #at = 0

  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  get isAtEnd(): boolean {
    return this.#at === this.#bytes.length
  }

  /** `number` reads an unsigned LEB128. */
  number(name: string, max: number): number {
    for (let value = 0, count = 0, scale = 1; count < NUMBER_BYTES_MAX; count++, scale *= 128) {
      const byte = this.byte()
      value += (byte & 127) * scale
      if (byte > 127) continue
      if (value <= max) return value
      break
    }
    throw new UserError(`${name} is out of range`)
  }

  byte(): number {
    if (this.isAtEnd) throw new UserError('a stream is truncated')
    return this.#bytes[this.#at++]!
  }

  bytes(length: number): Buffer {
    if (this.#at + length > this.#bytes.length) throw new UserError('a stream is truncated')
    this.#at += length
    return this.#bytes.subarray(this.#at - length, this.#at)
  }
}

/** `applyDelta` fills `target` from the next delta of the streams. @throws UserError */
export function applyDelta(target: Buffer, base: Base, streams: Streams<Reader>): void {
  const { runs, gaps, differences, literals } = streams
  // `shift` is the distance from a byte of the target to its source. It changes little from run to run.
  for (let at = 0, shift = 0; at < target.length;) {
    const fresh = runs.number('the length of a literal', target.length - at)
    at += literals.bytes(fresh).copy(target, at)
    const copied = runs.number('the length of a run', target.length - at)
    if (fresh + copied === 0) throw new UserError('a run is empty')
    if (copied === 0) continue
    const step = runs.number('the source of a run', Number.MAX_SAFE_INTEGER)
    shift += step % 2 === 0 ? step / 2 : -(step + 1) / 2
    if (at + shift < 0 || at + shift + copied > base.length)
      throw new UserError('the source of a run is out of range')
    base.read(target.subarray(at, at + copied), at + shift)
    at += copied
  }
  for (let left = runs.number('the count of differences', target.length), at = 0; left > 0; left--, at++) {
    at += gaps.number('a gap', target.length - at - 1)
    target[at] = target[at]! + differences.byte()
  }
}
