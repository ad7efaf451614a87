/** WebAssembly in base64 begins so. */
const WASM = 'AGFzbQ'
/** The other modules of that kind in Node, which parse HTTP, are far smaller. */
const STRIPPER_BYTES_MIN = 1 << 20

/**
 * `blankStripper` overwrites Node's stripper of TypeScript's types, in place. The binary runs only JavaScript, and the
 * stripper is a megabyte of the compressed image.
 *
 * @returns how many bytes it had; 0 for a Node that has none in this form
 */
export function blankStripper(binary: Buffer): number {
  for (let at = binary.indexOf(`"${WASM}`); at !== -1; at = binary.indexOf(`"${WASM}`, at + 1)) {
    const [start, end] = [at + 1, binary.indexOf('"', at + 1)]
    const isStripper =
      end - start >= STRIPPER_BYTES_MIN && !/[^A-Za-z0-9+/=]/.test(binary.toString('latin1', start, end))
    if (isStripper) return binary.subarray(start, end).fill('A').length
  }
  return 0
}
