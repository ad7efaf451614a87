// The XML reader of Omaha and of OVF environments. Both use only elements and attributes, so the parser gets only the
// tags of a document. That bounds its recursion, avoids its quadratic handling of carriage returns in text, and
// tolerates what scripts write around the tags, such as a blank line before the declaration or a bare & in text.

import { type XmlElement as ParsedElement, parseXml, XmlError } from '@rgrove/parse-xml'
import { UserError } from '../errors.ts'

export interface XmlElement {
  name: string
  attributes: Map<string, string>
  children: XmlElement[]
}

/** The limits of a document. A limit that is left out does not apply. */
export interface XmlRules {
  depthMax: number
  elementsMax?: number
  /** For each element. */
  attributesMax?: number
  nameLengthMax?: number
  /** Values may contain control characters, which XML forbids. */
  allowsControls?: boolean
}

/** A name may begin with U+FEFF, which `\s` matches. */
const TAG_START = /<\/?[^ \t\n\r!?<>"'/][^\s!?<>"'/]*/y
/**
 * An attribute in printable ASCII without references, as nearly all are. These are taken before the parser runs,
 * because it needs three times as long for them, which would cost the update server a sixth of its rate.
 */
const PLAIN_ATTRIBUTE = /\s+([A-Za-z_][\w.:-]*)="([ !#-%'-;=-~]*)"(?=[\s/>])/y
const TAG_REST = /[^<>"']*(?:(?:"[^"<]*"|'[^'<]*')[^<>"']*)*>/y
const IGNORED = /\s+|<!--.*?-->|<(?=\?).*?\?>|<!\[CDATA\[.*?]]>/sy
const TEXT = /[^<]+/y
const NEEDS_ESCAPING = /[^ -~]|&#/
const CONTROL_OR_REFERENCE = /[\0-\x1f\ufffe\uffff]|&#(?:(\d{1,7})|x([\da-f]{1,6}));/gi
const PROBLEM_LENGTH_MAX = 200

/**
 * Returns the root element of a document. Text, comments and processing instructions are ignored. A document type is
 * refused, so there are no entities but XML's own five. Line breaks and tabs in a value are kept, as Go keeps them.
 *
 * @param what begins each message
 * @throws UserError with the line and column of the mistake
 */
export function parseElements(text: string, rules: XmlRules, what: string): XmlElement {
  const fail = (problem: string, at: number): never => {
    const before = text.slice(0, at)
    const place = `line ${before.split('\n').length}, column ${at - before.lastIndexOf('\n')}`
    throw new UserError(`${what}: ${place}: ${problem.slice(0, PROBLEM_LENGTH_MAX).toWellFormed()}`)
  }
  const tags = findTags(text, rules, fail)
  let root: ParsedElement
  try {
    root = parseXml(tags.joined, rules.allowsControls ? { resolveUndefinedEntity: characterOf } : {}).root!
  } catch (error) {
    if (!(error instanceof XmlError)) throw error
    const problem = error.message.split(' (line ', 1)[0]!
    return fail(problem[0]!.toLowerCase() + problem.slice(1), offsetOf(tags, error.pos))
  }
  const { attributesMax = Infinity, nameLengthMax = Infinity } = rules
  let count = 0
  const convert = ({ name, attributes: parsed, children }: ParsedElement): XmlElement => {
    const { at, attributes } = tags.starts[count++]!
    for (const key in parsed) {
      if (attributes.has(key)) fail(`duplicate attribute: ${key}`, at)
      attributes.set(key, parsed[key]!)
    }
    if (attributes.size > attributesMax) fail(`more than ${attributesMax} attributes`, at)
    let longest = name.length
    for (const key of attributes.keys()) longest = Math.max(longest, key.length)
    if (longest > nameLengthMax) fail(`a name has more than ${nameLengthMax} characters`, at)
    return { name, attributes, children: (children as ParsedElement[]).map(convert) }
  }
  return convert(root)
}

interface Tags {
  /** The input of the parser. */
  joined: string
  /** Where each piece begins in the document and in `joined`, and whether escaping has changed its length. */
  pieces: { from: number; to: number; isShifted: boolean }[]
  /** For each element, its offset in the document and the attributes that the parser does not get. */
  starts: { at: number; attributes: Map<string, string> }[]
}

function findTags(text: string, rules: XmlRules, fail: (problem: string, at: number) => never): Tags {
  const { depthMax, elementsMax = Infinity } = rules
  const tags: Tags = { joined: '', pieces: [], starts: [] }
  let [at, depth] = [0, 0]
  const skip = (pattern: RegExp): boolean => {
    pattern.lastIndex = at
    if (!pattern.test(text)) return false
    at = pattern.lastIndex
    return true
  }
  const add = (from: number, to: number, piece = text.slice(from, to)): void => {
    tags.pieces.push({ from, to: tags.joined.length, isShifted: piece.length !== to - from })
    tags.joined += piece
  }
  const takePlain = (from: number): void => {
    const attributes = new Map<string, string>()
    if (tags.starts.push({ at: from, attributes }) > elementsMax)
      fail(`more than ${elementsMax} elements`, from)
    PLAIN_ATTRIBUTE.lastIndex = at
    for (let found = PLAIN_ATTRIBUTE.exec(text); found !== null; found = PLAIN_ATTRIBUTE.exec(text)) {
      const { size } = attributes
      if (attributes.set(found[1]!, found[2]!).size === size) fail(`duplicate attribute: ${found[1]}`, from)
      at = PLAIN_ATTRIBUTE.lastIndex
    }
  }
  for (;;) {
    const from = at
    if (!skip(TAG_START)) {
      if (skip(IGNORED) || (depth > 0 && skip(TEXT))) continue
      break
    }
    add(from, at)
    const isEndTag = text[from + 1] === '/'
    if (!isEndTag) takePlain(from)
    const restAt = at
    if (!skip(TAG_REST)) break
    const rest = text.slice(restAt, at)
    add(restAt, at, NEEDS_ESCAPING.test(rest) ? escapeValues(rest, rules) : rest)
    if (!rest.endsWith('/>')) depth += isEndTag ? -1 : 1
    if (depth > depthMax) fail(`elements are nested more than ${depthMax} deep`, from)
  }
  if (text.startsWith('<!DOCTYPE', at)) fail('document types are not supported', at)
  // The rest is empty or begins with a mistake, which the parser describes.
  add(at, text.length)
  return tags
}

/** Converts a position of the parser, which counts code points, to an offset in the document. */
function offsetOf({ joined, pieces }: Tags, position: number): number {
  let at = 0
  for (let count = 0; count < position; count++) at += joined.codePointAt(at)! > 0xffff ? 2 : 1
  const { from, to, isShifted } = pieces.findLast(({ to }) => to <= at)!
  return isShifted ? from : from + at - to
}

/**
 * Writes the characters of values that the parser would change or refuse as references. Where control characters are
 * allowed, these are entities such as `&_27;`, which the parser hands to `characterOf`.
 */
function escapeValues(rest: string, { allowsControls }: XmlRules): string {
  return rest.replace(/"[^"]*"|'[^']*'|(\s)/g, (value, space?: string) => {
    if (space !== undefined) return ' '
    if (!allowsControls)
      return value.replaceAll('\t', '&#9;').replaceAll('\n', '&#10;').replaceAll('\r', '&#13;')
    return value.replace(CONTROL_OR_REFERENCE, (found, decimal?: string, hex?: string) => {
      if (found.length === 1) return `&_${found.charCodeAt(0)};`
      const code = Number(decimal ?? `0x${hex}`)
      return code > 0 && (code < 0xd800 || (code > 0xdfff && code <= 0x10ffff)) ? `&_${code};` : found
    })
  })
}

function characterOf(entity: string): string | undefined {
  const code = Number(/^&_(\d+);$/.exec(entity)?.[1])
  return code <= 0x10ffff ? String.fromCodePoint(code) : undefined
}
