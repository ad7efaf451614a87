import { replaceEach } from '#lib/text/pieces.ts'

const BASE64 = /^[A-Za-z0-9+/\s]+(?:={1,2}\s*)?$/

/**
 * The user data in the file `CustomData` of Azure's agent. The agent leaves it in base64 by default
 * (Provisioning.DecodeCustomData). No configuration consists of such characters alone: each language needs a colon, a
 * brace or a `#`.
 */
export function decodeCustomData(bytes: Uint8Array): Uint8Array {
  const text = Buffer.from(bytes).toString('latin1')
  const isPacked = BASE64.test(text) && replaceEach(text, /[\s=]+/g, '').length % 4 !== 1
  return isPacked ? Buffer.from(text, 'base64') : bytes
}
