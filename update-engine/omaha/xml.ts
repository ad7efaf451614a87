import { UserError } from '#lib/errors.ts'
import { parseElements, type XmlElement, type XmlRules } from '#lib/text/xml.ts'

export type { XmlElement }

const RULES: XmlRules = { depthMax: 16, elementsMax: 4096, attributesMax: 64, nameLengthMax: 64 }
const UTF8 = new TextDecoder('utf-8', { fatal: true })

/**
 * Reads an Omaha document, which is XML in UTF-8.
 *
 * @param what names the document in messages
 * @throws UserError that says where the document is wrong
 */
export function readXml(bytes: Uint8Array, bytesMax: number, what: string): XmlElement {
  if (bytes.length > bytesMax)
    throw new UserError(`${what} has ${bytes.length} bytes; the limit is ${bytesMax}`)
  let text: string
  try {
    text = UTF8.decode(bytes)
  } catch {
    throw new UserError(`${what} is not UTF-8`)
  }
  return parseElements(text, RULES, `${what} is not valid Omaha XML`)
}

const SPECIAL = /[&<>"'\t\n\r]/g
const ESCAPES: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&quot;',
  "'": '&apos;',
  '\t': '&#9;',
  '\n': '&#10;',
  '\r': '&#13;',
}
/** Matches ASCII text that needs no escaping, which is nearly all text. */
const PLAIN = /^[ !#-%(-;=?-~]*$/
/** The characters that XML 1.0 cannot represent. */
const FORBIDDEN = /[\0-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff]/g

/** Writes a start tag without its final `>`. Undefined attributes are left out, and values are escaped. */
export function openTag(name: string, attributes: Readonly<Record<string, string | undefined>>): string {
  let tag = `<${name}`
  for (const [key, value] of Object.entries(attributes)) {
    if (value !== undefined) tag += ` ${key}="${escapeXml(value)}"`
  }
  return tag
}

/** Escapes text for an attribute value. Characters that XML cannot represent become U+FFFD. */
export function escapeXml(text: string): string {
  if (PLAIN.test(text)) return text
  return text
    .toWellFormed()
    .replaceAll(FORBIDDEN, '\ufffd')
    .replaceAll(SPECIAL, character => ESCAPES[character]!)
}
