import { UserError } from '#lib/errors.ts'

/** An element with its attributes. Text between elements is skipped, because Omaha does not use it. */
export interface XmlElement {
  name: string
  attributes: Map<string, string>
  children: XmlElement[]
}

const DEPTH_MAX = 16
const ELEMENTS_MAX = 4096
const ATTRIBUTES_MAX = 64

const DECLARATION = /<\?xml\s[^<>]{0,200}\?>/y
const COMMENT = /<!--(?:[^-]|-(?!-))*-->/y
const OPENING = /<([A-Za-z_][\w.:-]{0,63})/y
const CLOSING = /<\/([A-Za-z_][\w.:-]{0,63})\s*>/y
const ATTRIBUTE = /\s+([A-Za-z_][\w.:-]{0,63})\s*=\s*(?:"([^"<]*)"|'([^'<]*)')/y
const END_OF_TAG = /\s*(\/?)>/y
const TEXT = /[^<]+/y
/** The characters that XML 1.0 cannot represent. */
const FORBIDDEN = /[\0-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff]/
const REFERENCE = /&(?:(amp|lt|gt|quot|apos)|#(\d{1,7})|#x([0-9A-Fa-f]{1,6}));|&/g
const ENTITIES: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" }

/**
 * Reads the XML that Omaha is written in: UTF-8, elements, attributes and comments. It supports XML's five entities and
 * numeric character references, which Go uses for quotes. Document types are not supported, so no expanding entity can
 * be defined.
 *
 * @param what names the document in messages
 * @throws UserError that says where the document is wrong
 */
export function readXml(bytes: Uint8Array, bytesMax: number, what: string): XmlElement {
  if (bytes.length > bytesMax)
    throw new UserError(`${what} has ${bytes.length} bytes, and may have ${bytesMax}`)
  let text: string
  try {
    text = new TextDecoder('utf-8', { fatal: true }).decode(bytes)
  } catch {
    throw new UserError(`${what} is not UTF-8`)
  }
  return new Reader(text, what).read()
}

class Reader {
  readonly #text: string
  readonly #what: string
  #at = 0
  #elements = 0

  constructor(text: string, what: string) {
    this.#text = text
    this.#what = what
  }

  read(): XmlElement {
    const forbidden = FORBIDDEN.exec(this.#text)
    if (forbidden !== null) {
      this.#at = forbidden.index
      throw this.#wrong('a control character')
    }
    this.#take(DECLARATION)
    const open: XmlElement[] = []
    let root: XmlElement | undefined
    while (this.#at < this.#text.length) {
      if (this.#passOver(open.length > 0)) continue
      if (open.length > 0 && this.#closes(open.at(-1)!)) {
        open.pop()
        continue
      }
      if (root !== undefined && open.length === 0) throw this.#wrong('something behind the last element')
      const { element, isOpen } = this.#element()
      if (open.length === 0) root = element
      else open.at(-1)!.children.push(element)
      if (isOpen) open.push(element)
      if (open.length > DEPTH_MAX) throw this.#wrong(`more than ${DEPTH_MAX} elements inside each other`)
    }
    if (open.length > 0) throw this.#wrong(`the end, with <${open.at(-1)!.name}> open`)
    if (root === undefined) throw new UserError(`${this.#what} has no element`)
    return root
  }

  /** Text and comments; outside of elements there is no text but blanks. */
  #passOver(isInside: boolean): boolean {
    if (this.#take(COMMENT) !== undefined) return true
    const start = this.#at
    const text = this.#take(TEXT)?.[0]
    if (text === undefined) return false
    if (!isInside && text.trim() !== '') {
      this.#at = start
      throw this.#wrong('text outside of any element')
    }
    return true
  }

  #closes({ name }: XmlElement): boolean {
    const start = this.#at
    const closing = this.#take(CLOSING)
    if (closing === undefined) return false
    if (closing[1] === name) return true
    this.#at = start
    throw this.#wrong(`</${closing[1]}>, where <${name}> is open`)
  }

  #element(): { element: XmlElement; isOpen: boolean } {
    const opening = this.#take(OPENING)
    if (opening === undefined) throw this.#wrong('something that is no element')
    this.#elements += 1
    if (this.#elements > ELEMENTS_MAX) throw this.#wrong(`more than ${ELEMENTS_MAX} elements`)
    const attributes = new Map<string, string>()
    for (;;) {
      const attribute = this.#take(ATTRIBUTE)
      if (attribute === undefined) break
      const [, name, double, single] = attribute
      if (attributes.has(name!)) throw this.#wrong(`the attribute ${name} twice`)
      if (attributes.size === ATTRIBUTES_MAX) throw this.#wrong(`more than ${ATTRIBUTES_MAX} attributes`)
      attributes.set(name!, this.#value(double ?? single!))
    }
    const end = this.#take(END_OF_TAG)
    if (end === undefined) throw this.#wrong(`an attribute of <${opening[1]}> that is none`)
    return { element: { name: opening[1]!, attributes, children: [] }, isOpen: end[1] === '' }
  }

  #value(raw: string): string {
    if (!raw.includes('&')) return raw
    return raw.replaceAll(REFERENCE, (found, entity?: string, decimal?: string, hex?: string) => {
      if (entity !== undefined) return ENTITIES[entity]!
      const code = decimal === undefined ? Number.parseInt(hex ?? '', 16) : Number(decimal)
      const isCharacter = code > 0 && code <= 0x10ffff && !(code >= 0xd800 && code < 0xe000)
      const character = isCharacter ? String.fromCodePoint(code) : '\0'
      if (FORBIDDEN.test(character)) throw this.#wrong(`'${found}', which stands for no character,`)
      return character
    })
  }

  #take(form: RegExp): RegExpExecArray | undefined {
    form.lastIndex = this.#at
    const found = form.exec(this.#text)
    if (found === null) return undefined
    this.#at = form.lastIndex
    return found
  }

  #wrong(problem: string): UserError {
    const before = this.#text.slice(0, this.#at)
    const line = before.split('\n').length
    const column = this.#at - before.lastIndexOf('\n')
    return new UserError(
      `${this.#what} is no XML that Omaha uses: ${problem} at line ${line}, column ${column}`,
    )
  }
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
const FORBIDDEN_EACH = new RegExp(FORBIDDEN, 'g')

/** The start of a tag up to its end; attributes without a value are left out. Any text can be a value. */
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
    .replaceAll(FORBIDDEN_EACH, '\ufffd')
    .replaceAll(SPECIAL, character => ESCAPES[character]!)
}
