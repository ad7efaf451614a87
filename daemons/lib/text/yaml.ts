import {
  type Alias,
  Composer,
  CST,
  type Document,
  type ErrorCode,
  isAlias,
  isCollection,
  isNode,
  isPair,
  isScalar,
  Lexer,
  LineCounter,
  type Node,
  Parser,
  Scalar,
  YAMLParseError,
} from 'yaml'
import { describeMistake } from './mistake.ts'
import { Pieces, replaceEach } from './pieces.ts'

/** Limits on a document. The defaults keep `coreos-cloudinit` below 256 MiB, which test/bench/user-data.ts measures. */
export interface YamlLimits {
  /** Of the text, and again of all keys and values with each alias expanded. */
  charactersMax: number
  linesMax: number
  /** Keys, values, comments, punctuation, indentation and line ends: a line `key: value` has six. */
  tokensMax: number
  /** Keys, values, lists and maps, with each alias expanded. */
  nodesMax: number
  depthMax: number
}

export const YAML_LIMITS: YamlLimits = {
  charactersMax: 8 * 1024 * 1024,
  linesMax: 200_000,
  tokensMax: 120_000,
  nodesMax: 100_000,
  depthMax: 64,
}

/** A syntax error or an exceeded limit. Line and column count from 1. */
export interface YamlMistake {
  message: string
  line: number
  column: number
}

/** A document whose scalars are all text. Repeated keys are left to the caller, who knows which spellings are equal. */
export interface ParsedYaml {
  /** Null if the document is empty or has mistakes. */
  contents: Node | null
  /** The first few, in the order of the text. */
  mistakes: YamlMistake[]
  lines: LineCounter
  /** The node that each alias names, unless it has no anchor. The library's own lookup takes quadratic time. */
  targets: ReadonlyMap<Alias, Node>
}

/** Long values and many tokens draw on the same memory, so this many characters count as one more token. */
export const CHARACTERS_PER_TOKEN = 80
const MISTAKES_MAX = 3
/** The most errors collected. The library does not find them in the order of the text. */
const ERRORS_MAX = 100
/** The longest anchor, tag or directive. The prefix that a directive sets is copied into every tag. */
const NAME_LENGTH_MAX = 1024
/** The same text between double quotes in place of single ones. */
const REQUOTED: Readonly<Record<string, string>> = { "''": "'", '"': '\\"', '\\': '\\\\' }
/** The library needs 32 bytes for each character between double quotes, so it gets them in pieces. */
const QUOTED_PIECE =
  /(?:(?:\\(?:x..|u.{4}|U.{8}|\r?\n[ \t]*|.)|[ \t\r\n]+|[^\\]{0,63}[^\\ \t\r\n]|\\$)){1,64}[ \t\r\n]*/gsy

/**
 * Parses YAML that a person wrote. It counts while it reads and stops at the first limit, so a refusal costs no more
 * than the largest document that is accepted.
 *
 * @param text as `textOf` or `readText` give it
 */
export function parseYaml(text: string, limits: Partial<YamlLimits> = {}): ParsedYaml {
  const reading = new Reading(text, { ...YAML_LIMITS, ...limits })
  const { lines, targets } = reading
  const place = ({ message, offset }: { message: string; offset: number }): YamlMistake => {
    const { line, col } = lines.linePos(offset)
    return { message, line, column: col }
  }
  try {
    const { contents, errors } = reading.read()
    if (errors.length === 0) return { contents, mistakes: [], lines, targets }
    const mistakes = errors
      .toSorted((a, b) => a.pos[0] - b.pos[0])
      .slice(0, MISTAKES_MAX)
      .map(error => place(describeMistake(error, text)))
      // The parser may report the same error twice for one line.
      .filter(
        ({ line, message }, index, all) =>
          index === all.findIndex(other => other.line === line && other.message === message),
      )
    return { contents: null, mistakes, lines, targets }
  } catch (error) {
    if (!(error instanceof OverLimit)) throw error
    return { contents: null, mistakes: [place(error)], lines, targets }
  }
}

class OverLimit extends Error {
  readonly offset: number

  constructor(message: string, offset: number) {
    super(message)
    this.offset = offset
  }
}

/** The size of a node with its aliases expanded. */
interface Size {
  nodes: number
  characters: number
  depth: number
}

class Reading {
  readonly lines = new LineCounter()
  readonly targets = new Map<Alias, Node>()
  readonly #text: string
  readonly #limits: YamlLimits
  readonly #errors: YAMLParseError[] = []
  /** The values of the scalars that were set aside, by their offset. */
  readonly #quoted = new Map<number, string>()
  /** An anchor has no size until its node ends. */
  readonly #anchors = new Map<string, { node: Node; size?: Size }>()
  #nodes = 0
  #characters = 0

  constructor(text: string, limits: YamlLimits) {
    this.#text = text
    this.#limits = limits
  }

  read(): { contents: Node | null; errors: YAMLParseError[] } {
    this.#findLines()
    const composer = new Composer({
      schema: 'failsafe',
      resolveKnownTags: false,
      uniqueKeys: false,
      strict: true,
    })
    // The library's own handler keeps an Error with its stack for each mistake and warning, however many there are.
    Object.assign(composer, { onError: this.#onError })
    const [first, second] = composer.compose(this.#tokens(), true, this.#text.length)
    const { contents, errors } = first as Document.Parsed
    if (second !== undefined) this.#onError(second.range, 'MULTIPLE_DOCS', '')
    if (errors.length + this.#errors.length === 0) this.#measure(contents, 0)
    return { contents, errors: [...this.#errors, ...errors] }
  }

  readonly #onError = (
    at: number | readonly number[] | { offset: number; source?: string },
    code: ErrorCode,
    message: string,
    isWarning = false,
  ): void => {
    if (isWarning || this.#errors.length >= ERRORS_MAX) return
    let span: [number, number]
    if (typeof at === 'number') span = [at, at + 1]
    else span = 'offset' in at ? [at.offset, at.offset + (at.source?.length ?? 1)] : [at[0]!, at[1]!]
    this.#errors.push(new YAMLParseError(span, code, message))
  }

  #findLines(): void {
    const { charactersMax, linesMax } = this.#limits
    const text = this.#text
    this.lines.addNewLine(0)
    if (text.length > charactersMax) throw tooLarge(`${charactersMax} characters`, 0)
    for (let end = text.indexOf('\n'); end !== -1; end = text.indexOf('\n', end + 1))
      if (this.lines.addNewLine(end + 1) > linesMax + 1) throw tooLarge(`${linesMax} lines`, end)
  }

  *#tokens(): Generator<CST.Token> {
    const { tokensMax, depthMax } = this.#limits
    const parser = new Parser()
    let tokens = Math.floor(this.#text.length / CHARACTERS_PER_TOKEN)
    let strays = 0
    let isText = false
    for (const lexeme of new Lexer().lex(this.#text)) {
      const isMark: boolean = !isText && lexeme === CST.SCALAR
      if (!isMark && ++tokens > tokensMax)
        throw tooLarge(`${tokensMax} tokens (keys, values, comments and punctuation)`, parser.offset)
      if (!isText && lexeme.length > NAME_LENGTH_MAX && /^[%!&*]/.test(lexeme))
        throw new OverLimit(
          `an anchor, tag or directive is longer than ${NAME_LENGTH_MAX} characters`,
          parser.offset,
        )
      const isQuoted = !isText && /^["']/.test(lexeme)
      isText = isMark
      for (const token of parser.next(isQuoted ? this.#setAside(lexeme, parser.offset) : lexeme))
        if (token.type !== 'error' || ++strays <= ERRORS_MAX) yield token
      // The stack also holds the document and a scalar. `#measure` has the exact check.
      if (parser.stack.length > depthMax + 2) throw this.#tooDeep(parser.offset)
    }
    yield* parser.end()
  }

  /** Resolves a quoted scalar, and returns a cheap one of the same length for the parser to place. */
  #setAside(source: string, offset: number): string {
    const quote = source[0]!
    const inner = source.slice(1, -1)
    if (inner.length < 2 || (quote === "'" && !inner.includes("''"))) return source
    const escaped = quote === '"' ? inner : replaceEach(inner, /''|["\\]/g, ([found]) => REQUOTED[found]!)
    const pieces = new Pieces()
    for (const { 0: piece, index } of escaped.matchAll(QUOTED_PIECE)) {
      if (this.#errors.length >= ERRORS_MAX) break
      const token: CST.FlowScalar = {
        type: 'double-quoted-scalar',
        offset: offset + index,
        indent: 0,
        source: `"${piece}"`,
      }
      pieces.add(/[\\\n]/.test(piece) ? flat(CST.resolveAsScalar(token, true, this.#onError).value) : piece)
    }
    this.#quoted.set(offset, pieces.text())
    if (!source.endsWith(quote))
      this.#onError(offset + source.length, 'MISSING_CHAR', `Missing closing ${quote}quote`)
    // A key must stay within one line, so the parser has to see a line break.
    return `'${(inner.includes('\n') ? '\n' : '').padEnd(inner.length, 'x')}'`
  }

  /** Links aliases, fills in quoted values and adds up sizes. Returns the depth that the node reaches. */
  #measure(node: unknown, depth: number): number {
    if (isPair(node)) return Math.max(this.#measure(node.key, depth), this.#measure(node.value, depth))
    if (!isNode(node)) return depth
    const offset = node.range?.[0] ?? 0
    if (depth > this.#limits.depthMax) throw this.#tooDeep(offset)
    if (isAlias(node)) return this.#expand(node, depth, offset)
    const anchor: { node: Node; size?: Size } = { node }
    if (node.anchor !== undefined) this.#anchors.set(node.anchor, anchor)
    const [nodes, characters] = [this.#nodes, this.#characters]
    const quoted = isScalar(node) && node.type === Scalar.QUOTE_SINGLE ? this.#quoted.get(offset) : undefined
    if (quoted !== undefined)
      Object.assign(node, {
        value: quoted,
        source: quoted,
        type: this.#text[offset] === '"' ? Scalar.QUOTE_DOUBLE : Scalar.QUOTE_SINGLE,
      })
    this.#count(1, isScalar(node) ? String(node.value).length : 0, offset)
    let deepest = depth
    if (isCollection(node))
      for (const item of node.items) deepest = Math.max(deepest, this.#measure(item, depth + 1))
    anchor.size = {
      nodes: this.#nodes - nodes,
      characters: this.#characters - characters,
      depth: deepest - depth,
    }
    return deepest
  }

  #expand(alias: Alias, depth: number, offset: number): number {
    const anchor = this.#anchors.get(alias.source)
    if (anchor === undefined) return depth
    const { node, size } = anchor
    if (size === undefined) throw new OverLimit('this alias is inside the value that it names', offset)
    this.targets.set(alias, node)
    this.#count(size.nodes, size.characters, offset)
    if (depth + size.depth > this.#limits.depthMax) throw this.#tooDeep(offset)
    return depth + size.depth
  }

  #count(nodes: number, characters: number, offset: number): void {
    const { nodesMax, charactersMax } = this.#limits
    this.#nodes += nodes
    this.#characters += characters
    if (this.#nodes > nodesMax)
      throw tooLarge(`${nodesMax} keys and values with its aliases expanded`, offset)
    if (this.#characters > charactersMax)
      throw tooLarge(`${charactersMax} characters with its aliases expanded`, offset)
  }

  #tooDeep(offset: number): OverLimit {
    return new OverLimit(`the document is nested too deep: more than ${this.#limits.depthMax} levels`, offset)
  }
}

function tooLarge(limit: string, offset: number): OverLimit {
  return new OverLimit(`the document is too large: more than ${limit}`, offset)
}

/** Copies a string that was built character by character, which V8 would otherwise keep as a chain of parts. */
function flat(text: string): string {
  return Buffer.from(text, 'utf16le').toString('utf16le')
}
