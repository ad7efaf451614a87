import { isCollection, isPair, isScalar, Scalar, visit } from 'yaml'
import { isNullWord } from '#lib/text/scalar.ts'
import { parseYaml } from '#lib/text/yaml.ts'
import type { Format } from '../../../daemons/cloudinit/plan/report.ts'
import { ADDRESS, type Filling, isSimple, type Marked, type Place, type Slot, verbatim } from './places.ts'

/** The machine removes the backslash of `\$private_ipv4` before it parses, so no parser here may see it. */
const ADDRESS_ESCAPE = new RegExp(String.raw`\\(?=${ADDRESS})`, 'g')
const MASK = '\ue000'
const MASKED = new RegExp(`${MASK}(?=${ADDRESS})`, 'g')
/** Characters that only an escape keeps. */
const UNPRINTABLE = /[\p{Cc}\p{Cs}\u2028\u2029\ufeff\ufffe\uffff]/gu
const NOT_PLAIN = /^(?:[\s,[\]{}#&*!|>'"%@`]|[-?:](?: |$)|<<$|---|\.\.\.)|: | #|[: ]$/
const FLOW_MARK = /[,[\]{}]/
const BLOCK_HEADER = /^[|>][-+1-9]{0,2} *\n /
const QUOTED = /^(["']).*\1$/s
/** A `data:` URL whose content is percent-encoded. */
const DATA_URL = /^data:(?![^,]*;base64)[^,]*,/i
const ENCODED = /^(?=.*%)(?:[^%\s]|%[0-9a-f]{2})*$/i

/** A scalar of the marked text that has places in it. */
interface Found {
  marked: Marked
  type: Scalar['type']
  /** As written, and as parsed. */
  source: string
  text: string
  places: Place[]
  column: number
  isInFlow: boolean
  isItem: boolean
  isDataUrl: boolean
}

/**
 * The slots of a template in YAML or JSON. A scalar keeps its style if its values fit in; otherwise all of it is
 * written between double quotes, which hold any text.
 */
export function yamlSlots(marked: Marked, format: Format): Slot[] {
  const language = format === 'ignition' ? 'JSON' : 'YAML'
  const masked = marked.text.replaceAll(ADDRESS_ESCAPE, MASK)
  let parsed = parseYaml(masked)
  const hasFragments = parsed.contents === null
  if (hasFragments) parsed = parseYaml(withoutFragments(masked, marked.places))
  const { contents, lines } = parsed
  if (contents === null) return marked.places.map(place => verbatim(place, language))
  const slots: Slot[] = []
  const outside = new Set(marked.places)
  visit(contents, {
    Scalar(key, node, path) {
      const [start, end] = node.range!
      const [source, text] = [marked.text.slice(start, end), String(node.value)]
      const places = marked.placesIn(text)
      if (places.length === 0) return
      for (const place of marked.placesIn(source)) outside.delete(place)
      const found: Found = {
        marked,
        type: node.type,
        source,
        text,
        places,
        column: lines.linePos(start).col,
        isInFlow: path.some(parent => isCollection(parent) && parent.flow === true),
        isItem: typeof key === 'number',
        isDataUrl:
          format !== 'cloud-config' && key === 'value' && isSource(path.at(-1)) && DATA_URL.test(text),
      }
      const fill = language === 'JSON' && node.type === Scalar.PLAIN ? fillJson : fillScalar
      slots.push({ start, end, fill: filling => fill(found, filling) })
    },
  })
  // The rest is in comments and in the names of anchors.
  for (const place of outside) {
    const { start, end, isAlone } = place
    slots.push(isAlone ? verbatim(place, language) : { start, end, fill: one => oneLine(one.valueAt(place)) })
  }
  return slots.sort((a, b) => a.start - b.start)
}

function isSource(pair: unknown): boolean {
  return isPair(pair) && isScalar(pair.key) && pair.key.value === 'source'
}

/** Makes comments of the lines that hold only a place, since such a line may stand for keys or items. */
function withoutFragments(text: string, places: readonly Place[]): string {
  const starts = places.filter(place => place.isAlone).map(place => place.start)
  return [-1, ...starts].map((start, index) => text.slice(start + 1, starts[index])).join('#')
}

/** Outside of JSON's quotes the template asks for a number, a list or other JSON. */
function fillJson({ marked, source }: Found, filling: Filling): string {
  return marked.replace(source, place => {
    const value = filling.valueAt(place)
    if (!/^[\w.+-]*$/.test(value)) filling.warn(place, 'is not between quotes, so it is inserted as JSON')
    return value
  })
}

function fillScalar(found: Found, filling: Filling): string {
  const { marked, source, text, places } = found
  const isWhole =
    found.type === Scalar.PLAIN && marked.replace(source, () => '') === '' && places.length === 1
  if (isWhole && isOwnYaml(found, filling)) return filling.valueAt(places[0]!)
  const values = new Map(places.map(place => [place, textOf(found, place, filling)]))
  // The header of a block may have a comment with a place in it.
  const valueAt = (place: Place): string => values.get(place) ?? oneLine(filling.valueAt(place))
  const filled = marked.replace(text, valueAt)
  return keepsStyle(found, [...values.values()], filled)
    ? marked.replace(source, valueAt)
    : quoted(found, filled)
}

/** Decides whether a value that is a whole plain scalar is inserted as YAML. */
function isOwnYaml(found: Found, filling: Filling): boolean {
  const place = found.places[0]!
  const value = filling.valueAt(place)
  if (keepsStyle(found, [value], value)) return false
  const isItems = found.isInFlow && found.isItem && value.includes(',') && value.split(' ').every(isSimple)
  if (isItems || BLOCK_HEADER.test(value) || (couldBeYaml(found, value) && filling.isYaml(place))) {
    filling.warn(place, 'is inserted as YAML, not as text')
    return true
  }
  if (QUOTED.test(value)) filling.warn(place, 'has quotes around its value, which become a part of the text')
  return false
}

function couldBeYaml({ column, isInFlow }: Found, value: string): boolean {
  if (isNullWord(value) || QUOTED.test(value) || value !== value.trim() || (isInFlow && value.includes(',')))
    return true
  return isCollection(parseYaml(' '.repeat(column - 1) + value).contents)
}

/** The value as the scalar is to hold it. One that is already indented or encoded for its place is not so twice. */
function textOf({ type, source, isDataUrl }: Found, place: Place, filling: Filling): string {
  const value = filling.valueAt(place)
  if (isDataUrl) {
    if (!ENCODED.test(value)) return encodeURI(value.toWellFormed()).replaceAll('#', '%23')
    filling.warn(place, 'is taken as percent-encoded already')
    return value
  }
  if (type !== Scalar.BLOCK_LITERAL && type !== Scalar.BLOCK_FOLDED) return value
  const further = value
    .split('\n')
    .slice(1)
    .filter(line => line !== '')
  if (further.length === 0) return value
  const indent = /\n( +)\S/.exec(source)?.[1]
  if (indent === undefined || !further.every(line => line.startsWith(indent))) return value
  filling.warn(
    place,
    `is taken as indented for its block already: ${indent.length} spaces a line are removed`,
  )
  return value.replaceAll(`\n${indent}`, '\n')
}

function keepsStyle({ type, source, isInFlow }: Found, values: readonly string[], filled: string): boolean {
  if (values.some(value => value.search(UNPRINTABLE) !== -1)) return false
  // White space at the edge of a line is indentation, or is folded away.
  if (source.includes('\n') && values.some(value => value === '' || value !== value.trim())) return false
  switch (type) {
    case Scalar.PLAIN:
      if (source.includes('\n') && values.some(value => NOT_PLAIN.test(value))) return false
      return !NOT_PLAIN.test(filled) && !isNullWord(filled) && !(isInFlow && FLOW_MARK.test(filled))
    case Scalar.QUOTE_SINGLE:
      return !values.some(value => value.includes("'"))
    case Scalar.QUOTE_DOUBLE:
      return !values.some(value => /["\\]/.test(value))
    default:
      return true
  }
}

/** A text between double quotes. It takes as many lines as the scalar did, so that findings name the user's lines. */
function quoted({ type, source }: Found, text: string): string {
  const json = JSON.stringify(text.replaceAll(ADDRESS_ESCAPE, MASK))
    .replaceAll(UNPRINTABLE, character => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`)
    .replaceAll(MASKED, '\\')
  const lines = source.split('\n')
  if (type === Scalar.BLOCK_LITERAL || type === Scalar.BLOCK_FOLDED)
    return json + '\n'.repeat(lines.length - 1)
  const lineBreak = `\\\n${/^ */.exec(lines.at(-1)!)![0]}`
  return `${json.slice(0, -1)}${lineBreak.repeat(lines.length - 1)}"`
}

function oneLine(value: string): string {
  return value.replaceAll(UNPRINTABLE, ' ')
}
