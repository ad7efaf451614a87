// Makes the deltas that update-engine/release/delta.ts applies. The time is linear in the input, whatever it holds.

import type { Streams } from '../../update-engine/release/delta.ts'

/** An anchor is found by the hash of this many bytes. */
const ANCHOR_BYTES = 12
/** The index has 4 bytes a slot, so 64 MiB at most. A larger base is sampled more sparsely. */
const SLOT_BITS_MAX = 24
const STRIDE_MIN = 2
/** An anchor is judged by at most this many bytes, which keeps the time linear. */
const JUDGED_BYTES_MAX = 256
/** An anchor must match this many bytes more than the present run does, to pay for a run of its own. */
const GAIN_BYTES_MIN = 10

/** `Writer` collects what `Reader` reads. */
export class Writer {
  #buffer = Buffer.alloc(256)
  length = 0

  get bytes(): Buffer {
    return this.#buffer.subarray(0, this.length)
  }

  number(value: number): void {
    let rest = value
    for (; rest > 127; rest = Math.floor(rest / 128)) this.byte(128 + (rest % 128))
    this.byte(rest)
  }

  byte(value: number): void {
    this.#reserve(1)
    this.#buffer[this.length++] = value
  }

  append(bytes: Buffer): void {
    this.#reserve(bytes.length)
    this.length += bytes.copy(this.#buffer, this.length)
  }

  #reserve(more: number): void {
    if (this.length + more > this.#buffer.length)
      this.#buffer = Buffer.concat([this.bytes], 2 * (this.length + more))
  }
}

/** `Run` takes the target's bytes from `start` to `end` from those of the base that lie `shift` further on. */
interface Run {
  start: number
  end: number
  shift: number
}

/** `Matcher` indexes a base once, and describes any number of targets by it. */
export class Matcher {
  readonly #base: Buffer
  readonly #slots: Uint32Array
  readonly #bits: number
  readonly #stride: number
  /** The last target ended here in the base. The next one most likely goes on there. */
  #next = 0

  constructor(base: Buffer) {
    this.#base = base
    this.#bits = Math.min(SLOT_BITS_MAX, Math.ceil(Math.log2(base.length + 2)))
    this.#slots = new Uint32Array(2 ** this.#bits)
    this.#stride = Math.max(STRIDE_MIN, Math.ceil(base.length / this.#slots.length))
    for (let at = 0; at + ANCHOR_BYTES <= base.length; at += this.#stride)
      this.#slots[this.#slotOf(base, at)] = at
  }

  /** `describe` appends the delta of a target to the streams. */
  describe(target: Buffer, { runs, gaps, differences, literals }: Streams<Writer>): void {
    const base = this.#base
    let [done, shift, corrected, count] = [0, 0, 0, 0]
    for (const run of this.#findRuns(target)) {
      runs.number(run.start - done)
      literals.append(target.subarray(done, run.start))
      runs.number(run.end - run.start)
      runs.number(run.shift >= shift ? 2 * (run.shift - shift) : 2 * (shift - run.shift) - 1)
      shift = run.shift
      done = run.end
      for (let at = run.start; at < run.end; at++) {
        if (target[at] === base[at + shift]) continue
        gaps.number(at - corrected)
        differences.byte(target[at]! - base[at + shift]!)
        corrected = at + 1
        count++
      }
    }
    if (done < target.length) {
      runs.number(target.length - done)
      literals.append(target.subarray(done))
      runs.number(0)
    }
    runs.number(count)
  }

  /** `#findRuns` keeps a shift until an anchor does clearly better. */
  #findRuns(target: Buffer): Run[] {
    const base = this.#base
    const runs: Run[] = []
    let run: Run = { start: 0, end: 0, shift: this.#next }
    let searchEnd = 0
    for (let at = 0; at + ANCHOR_BYTES <= target.length; at++) {
      // Only every stride-th position of the base is indexed, so a search goes on for that long after a wrong byte.
      if (at + run.shift >= base.length || target[at] !== base[at + run.shift]) searchEnd = at + this.#stride
      if (at >= searchEnd) continue
      const shift = this.#slots[this.#slotOf(target, at)]! - at
      if (!this.#isBetter(target, at, shift, run.shift)) continue
      const next = { start: at, end: at, shift }
      this.#meet(target, run, next)
      runs.push(run)
      run = next
      searchEnd = 0
    }
    run.end = run.start + this.#reach(target, run.shift, run.start, target.length - run.start, 1)
    this.#next = Math.min(base.length, target.length + run.shift)
    return [...runs, run].filter(({ start, end }) => end > start)
  }

  #isBetter(target: Buffer, start: number, shift: number, present: number): boolean {
    const base = this.#base
    const end = Math.min(target.length, base.length - shift, start + JUDGED_BYTES_MAX)
    let gain = 0
    for (let at = start; at < end && target[at] === base[at + shift]; at++)
      if (at + present >= base.length || target[at] !== base[at + present]) gain++
    return gain >= GAIN_BYTES_MIN
  }

  /** `#meet` extends a run forwards and the next one backwards. What neither reaches becomes a literal. */
  #meet(target: Buffer, run: Run, next: Run): void {
    const base = this.#base
    const room = next.start - run.start
    run.end = run.start + this.#reach(target, run.shift, run.start, room, 1)
    // A run that went back without a limit could be passed again and again.
    const back = Math.min(room, next.start - run.end + JUDGED_BYTES_MAX)
    next.start -= this.#reach(target, next.shift, next.start - 1, back, -1)
    if (next.start >= run.end) return
    let [border, score, best] = [next.start, 0, 0]
    for (let at = next.start; at < run.end; at++) {
      score += Number(target[at] === base[at + run.shift]) - Number(target[at] === base[at + next.shift])
      if (score > best) [best, border] = [score, at + 1]
    }
    run.end = border
    next.start = border
  }

  /** `#reach` returns the length at which the bytes that agree outnumber the others the most. */
  #reach(target: Buffer, shift: number, from: number, lengthMax: number, step: 1 | -1): number {
    const base = this.#base
    const most = Math.min(lengthMax, step === 1 ? base.length - from - shift : from + shift + 1)
    let [score, best, reach] = [0, 0, 0]
    for (let length = 1, at = from; length <= most; length++, at += step) {
      score += target[at] === base[at + shift] ? 1 : -1
      if (score <= best) continue
      best = score
      reach = length
    }
    return reach
  }

  #slotOf(bytes: Buffer, start: number): number {
    let sum = 0
    for (let at = start; at < start + ANCHOR_BYTES; at += 4) {
      const word = bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)
      sum = Math.imul((sum >>> 15) ^ sum ^ word, 0x9e3779b1)
    }
    return sum >>> (32 - this.#bits)
  }
}
