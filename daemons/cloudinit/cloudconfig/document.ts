import {
  type Alias,
  isAlias,
  isMap,
  isScalar,
  isSeq,
  type LineCounter,
  type Node,
  type Pair,
  Scalar,
  type YAMLMap,
} from 'yaml'
import { hasTypographicQuotes } from '#lib/text/oddity.ts'
import { parseYaml, type YamlLimits } from '#lib/text/yaml.ts'
import type { Origin } from '../plan/plan.ts'
import { type Finding, findingOf, type Severity } from '../plan/report.ts'

/** `Text` holds a scalar as written in the source, so that `0644` and `off` are not converted. */
export interface Text {
  kind: 'text'
  text: string
  /** Whether the scalar is quoted or a block, and so is text whatever it looks like. */
  quoted: boolean
  /** The position of the first line of a literal block (`|`), so that findings can point into the block. */
  block?: { line: number; column: number }
  /** Set for the content of a file with the tag `!!binary`. The text is still base64. */
  isBinary?: true
  origin: Origin
}

export type Value =
  Text | { kind: 'list'; items: Value[]; origin: Origin } | { kind: 'map'; entries: Entry[]; origin: Origin }

/** A key, with `-` as `_`, and its value. */
export interface Entry {
  key: string
  /** The key as written. */
  name: string
  origin: Origin
  value: Value
}

/** YAML's own limit for a key without `?`. */
const KEY_LENGTH_MAX = 1024
const STANDARD_TAG = /^tag:yaml\.org,2002:(str|int|float|bool|null|map|seq|timestamp|merge)$/
const BINARY_TAG = 'tag:yaml.org,2002:binary'
const FILE_CONTENT = /^write_files\[\d+\]\.content$/
/** YAML reads a password that begins with `*` or `!` as an alias or a tag, whose name no message may show. */
const SECRET = /(passwd|password)$/
const UNQUOTED_SECRET = 'a password that begins with * or ! needs quotes'

/**
 * Reads YAML without giving types to anything. Errors name the line and column that YAML says.
 *
 * @param sourceColumn maps a position to the column to report, if the text was derived from another
 */
export function readDocument(
  text: string,
  sourceColumn: (line: number, column: number) => number = (_, column) => column,
  limits: Partial<YamlLimits> = {},
): { value: Value | undefined; findings: Finding[] } {
  const { contents, mistakes, lines, targets } = parseYaml(text, limits)
  const findings = mistakes.map(({ message, line, column }) =>
    findingOf('error', message, { path: '', line, column: sourceColumn(line, column) }),
  )
  if (contents === null) return { value: undefined, findings }
  return { value: new Reader({ text, lines, targets, sourceColumn, findings }).read(contents, ''), findings }
}

interface Source {
  text: string
  lines: LineCounter
  targets: ReadonlyMap<Alias, Node>
  sourceColumn: (line: number, column: number) => number
  findings: Finding[]
}

/** `Reader` expands aliases. `parseYaml` has checked that the result is within the limits. */
class Reader {
  readonly #source: Source

  constructor(source: Source) {
    this.#source = source
  }

  read(node: Node | null | undefined, path: string): Value {
    const origin = this.#origin(node, path)
    const nothing: Text = { kind: 'text', text: '', quoted: false, origin }
    if (isAlias(node)) {
      const target = this.#source.targets.get(node)
      if (target !== undefined) return this.read(target, path)
      const missing = `*${node.source} is an undefined alias: there is no &${node.source} before it`
      this.#add('error', origin, SECRET.test(path) ? UNQUOTED_SECRET : missing)
      return nothing
    }
    this.#checkTag(node, origin)
    if (isMap(node)) return { kind: 'map', entries: this.#entries(node, path), origin }
    if (isSeq(node)) {
      const items = node.items.map((item, index) => this.read(item as Node, `${path}[${index}]`))
      return { kind: 'list', items, origin }
    }
    return isScalar(node) && node.value !== null ? this.#scalar(node, origin) : nothing
  }

  #scalar(node: Scalar, origin: Origin): Text {
    const text: Text = { kind: 'text', text: String(node.value), quoted: node.type !== Scalar.PLAIN, origin }
    if (node.tag === 'tag:yaml.org,2002:str') text.quoted = true
    if (node.tag === BINARY_TAG) text.isBinary = true
    if (!text.quoted && hasTypographicQuotes(text.text))
      this.#add('warning', origin, 'typographic quotes become part of the value: use " or \' instead')
    if (node.type !== Scalar.BLOCK_LITERAL || node.range === undefined || node.range === null) return text
    const { line } = this.#source.lines.linePos(node.range[0])
    return { ...text, block: { line: line + 1, column: this.#blockColumn(line + 1, text.text) } }
  }

  /** The first line with anything in it shows how far a block is indented. */
  #blockColumn(line: number, text: string): number {
    const skipped = /^\n*/.exec(text)![0].length
    const first = text.slice(skipped).split('\n', 1)[0]!
    const start = this.#source.lines.lineStarts[line - 1 + skipped]
    if (start === undefined) return 1
    const end = this.#source.text.indexOf('\n', start)
    const source = this.#source.text.slice(start, end === -1 ? undefined : end).replace(/\r$/, '')
    return Math.max(1, source.length - first.length + 1)
  }

  #entries(map: YAMLMap, path: string): Entry[] {
    const entries = new Map<string, Entry>()
    const merged: Value[] = []
    for (const { key: node, value } of map.items as Pair<Node, Node | null>[]) {
      const source = isAlias(node) ? this.#source.targets.get(node) : node
      const name = isScalar(source) && source.value !== null ? String(source.value) : ''
      if (name.length > KEY_LENGTH_MAX) {
        this.#add('error', this.#origin(node, path), `a key is longer than ${KEY_LENGTH_MAX} characters`)
        continue
      }
      const key = name.replaceAll('-', '_')
      const inner = path === '' ? key : `${path}.${key}`
      const origin = this.#origin(node, inner)
      if (isMap(source) || isSeq(source)) {
        this.#add('error', origin, 'a key cannot be a list or a map')
        continue
      }
      const read = this.read(value, inner)
      if (isScalar(node) && name === '<<' && node.type === Scalar.PLAIN) {
        merged.push(read)
        continue
      }
      const before = entries.get(key)
      if (before !== undefined)
        this.#add('error', origin, `"${name}" is already defined in line ${before.origin.line}`)
      else entries.set(key, { key, name, origin, value: read })
    }
    for (const value of merged) this.#merge(value, entries)
    return [...entries.values()]
  }

  /** Handles `<<: *a` and `<<: [*a, *b]`. Existing keys win. */
  #merge(value: Value, entries: Map<string, Entry>): void {
    for (const map of value.kind === 'list' ? value.items : [value]) {
      if (map.kind !== 'map') this.#add('error', map.origin, '<< takes an alias of a map, or a list of them')
      else for (const entry of map.entries) if (!entries.has(entry.key)) entries.set(entry.key, entry)
    }
  }

  #checkTag(node: Node | null | undefined, origin: Origin): void {
    const tag = node?.tag
    if (tag === undefined || tag === '!' || STANDARD_TAG.test(tag)) return
    if (tag === BINARY_TAG && FILE_CONTENT.test(origin.path)) return
    if (tag === BINARY_TAG) this.#add('error', origin, '!!binary is not supported: use encoding: base64')
    else
      this.#add('warning', origin, SECRET.test(origin.path) ? UNQUOTED_SECRET : `the tag ${tag} is ignored`)
  }

  #origin(node: Node | null | undefined, path: string): Origin {
    const offset = node?.range?.[0]
    if (offset === undefined) return { path, line: 0, column: 0 }
    const { line, col } = this.#source.lines.linePos(offset)
    return { path, line, column: this.#source.sourceColumn(line, col) }
  }

  #add(severity: Severity, origin: Origin, message: string): void {
    this.#source.findings.push(findingOf(severity, message, origin))
  }
}
