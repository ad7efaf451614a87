import { decodeText, textOf } from '../text/decode.ts'

/** Lines of nothing but a comment. */
const COMMENTS = /^[ \t]*[#;].*$/gm

/**
 * Text of a unit or a configuration, however it was saved. Comments may be in any old code page: nobody reads them, and
 * the original ignored them.
 *
 * @param place name of the file, for the message
 * @throws UserError that names the file and the line
 */
export function plainText(bytes: Uint8Array, place: string): string {
  const decoded = decodeText(bytes)
  if ('text' in decoded) return decoded.text
  const latin = Buffer.from(bytes).toString('latin1')
  const plain = latin.replaceAll(COMMENTS, line => line.replaceAll(/[\x80-\xff]/g, '?'))
  return textOf(Buffer.from(plain, 'latin1'), place)
}
