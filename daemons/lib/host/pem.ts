import { decodeText } from '../text/decode.ts'
import { readBounded } from './text.ts'

/**
 * Reads a file of certificates or keys, however it was saved. The text around its blocks may be in any code page.
 *
 * @throws like `readBounded`
 */
export async function readPem(path: string): Promise<string> {
  const bytes = await readBounded(path)
  const decoded = decodeText(bytes)
  return 'text' in decoded ? decoded.text : bytes.toString('latin1')
}
