import { replaceEach } from '#lib/text/pieces.ts'
import { Unpacker } from './unpack.ts'

const BASE64 = /^[A-Za-z0-9+/]*={0,2}$/

/**
 * The bytes of a content in an encoding of write_files; undefined when it cannot be decoded, or becomes more bytes
 * than it may.
 */
export function decodeContent(content: string, encoding: string, bytesMax: number): Uint8Array | undefined {
  const bytes = decodeWithin(content, encoding, new Unpacker(bytesMax))
  return typeof bytes === 'string' ? undefined : bytes
}

/** Like `decodeContent`, within the limit that all contents of a configuration share. `!!binary` is base64. */
export function decodeWithin(
  content: string,
  encoding: string,
  unpacker: Unpacker,
  isBinary = false,
): Uint8Array | 'too large' | 'invalid' {
  const parts = encoding.split('+')
  const isBase64 = parts.some(part => part === 'b64' || part === 'base64')
  const isGzip = parts.some(part => part === 'gz' || part === 'gzip')
  // Without base64, bytes above 127 appear as characters in the text.
  const bytes = isBase64 || isBinary ? fromBase64(content) : Buffer.from(content, isGzip ? 'latin1' : 'utf8')
  if (bytes === undefined) return 'invalid'
  return isGzip ? unpacker.unpack(bytes) : bytes
}

function fromBase64(text: string): Uint8Array | undefined {
  const digits = replaceEach(text, /\s+/g, '')
  return BASE64.test(digits) && digits.length % 4 === 0 ? Buffer.from(digits, 'base64') : undefined
}
