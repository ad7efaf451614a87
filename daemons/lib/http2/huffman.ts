import { ConnectionError, ERROR } from './frame.ts'

/**
 * The length in bits of the code of each byte, and last of the end marker (RFC 7541, appendix B). The code is canonical:
 * codes count up by length and then by symbol, so the lengths determine them.
 */
export const CODE_BITS: readonly number[] = [
  13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28,
  28, 28, 28, 28, 28, 6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7,
  8, 15, 6, 12, 10, 13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19,
  13, 14, 6, 15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5, 6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13,
  28, 20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21,
  22, 23, 22, 23, 23, 24, 22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23,
  22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23, 26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25,
  19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27, 20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25,
  25, 24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26, 30,
]
const END_MARKER = 256
const BITS_MIN = 5
const BITS_MAX = 30

/** The symbols in the order of their codes. */
const SYMBOLS = Uint16Array.from(CODE_BITS.keys()).sort((a, b) => CODE_BITS[a]! - CODE_BITS[b]! || a - b)
/** The number of codes of each length. */
const COUNTS = new Uint8Array(BITS_MAX + 1)
/** `SHORT` maps the next eight bits to `length << 8 | symbol`, or to 0 if the code is longer. */
const SHORT = new Uint16Array(256)
let filled = 0
for (const symbol of SYMBOLS) {
  const bits = CODE_BITS[symbol]!
  COUNTS[bits]!++
  if (bits > 8) continue
  SHORT.fill((bits << 8) | symbol, filled, filled + (256 >> bits))
  filled += 256 >> bits
}

const scratch = Buffer.allocUnsafeSlow(1024)

/** `decodeHuffman` decodes a string to one character for each byte. @throws ConnectionError */
export function decodeHuffman(bytes: Uint8Array, start: number, end: number): string {
  const bitCount = 8 * (end - start)
  const lengthMax = Math.floor(bitCount / BITS_MIN)
  const text = lengthMax <= scratch.length ? scratch : Buffer.allocUnsafe(lengthMax)
  let length = 0
  for (let bit = 0; bit < bitCount;) {
    const at = start + (bit >> 3)
    const pair = (bytes[at]! << 8) | (at + 1 < end ? bytes[at + 1]! : 0xff)
    const next = (pair >> (8 - (bit & 7))) & 0xff
    // The padding is up to seven ones.
    if (next === 0xff && bitCount - bit < 8) break
    const short = SHORT[next]!
    const symbol = short === 0 ? longSymbol(bytes, start, bit, bitCount) : short & 0xff
    bit += short === 0 ? CODE_BITS[symbol]! : short >> 8
    if (bit > bitCount || symbol === END_MARKER)
      throw new ConnectionError(ERROR.compression, 'invalid Huffman code')
    text[length++] = symbol
  }
  return text.toString('latin1', 0, length)
}

/** `longSymbol` reads one code bit by bit. It returns the end marker if the bits run out. */
function longSymbol(bytes: Uint8Array, start: number, bit: number, bitCount: number): number {
  // `rank` is the distance of the bits so far from the first code of their length.
  let rank = 0
  let shorter = 0
  for (let bits = 1; bit < bitCount; bits++, bit++) {
    rank = (rank << 1) | ((bytes[start + (bit >> 3)]! >> (7 - (bit & 7))) & 1)
    const count = COUNTS[bits]!
    if (rank < count) return SYMBOLS[shorter + rank]!
    rank -= count
    shorter += count
  }
  return END_MARKER
}
