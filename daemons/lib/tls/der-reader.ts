/** `DerElement` is one element of DER (ITU-T X.690). */
export interface DerElement {
  tag: number
  contents: Buffer
}

/** A length has at most this many bytes, which is enough for 4 GiB. */
const LENGTH_BYTES_MAX = 4
const LONG_FORM = 0x80

/**
 * `elementsOf` splits bytes into the elements that follow one another in them.
 *
 * @throws RangeError if the bytes end inside an element, or a length is not of DER
 */
export function elementsOf(bytes: Buffer): DerElement[] {
  const elements: DerElement[] = []
  for (let at = 0; at < bytes.length;) {
    const first = bytes.readUInt8(at + 1)
    const lengthBytes = first < LONG_FORM ? 0 : first - LONG_FORM
    if (first === LONG_FORM || lengthBytes > LENGTH_BYTES_MAX) throw new RangeError('a length is invalid')
    const start = at + 2 + lengthBytes
    const end = start + (lengthBytes === 0 ? first : bytes.readUIntBE(at + 2, lengthBytes))
    if (end > bytes.length) throw new RangeError('an element is cut off')
    elements.push({ tag: bytes[at]!, contents: bytes.subarray(start, end) })
    at = end
  }
  return elements
}
