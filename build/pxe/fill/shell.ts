import { ADDRESS, type Filling, isSimple, type Marked, type Place, type Slot, verbatim } from './places.ts'

/** The quoting that holds at a point of a script. `opaque` has rules of its own, such as backquotes and `$((…))`. */
type Kind = 'bare' | 'single' | 'double' | 'comment' | 'document' | 'quoted-document' | 'opaque'

interface Frame {
  kind: Kind
  /** The text that ends it; for a here-document, the line. */
  end: string
  /** Set for `<<-`. */
  stripsTabs?: boolean
}

const SHELL = /^\s*#!.*[/ ](?:ba|da)?sh(?:\s|$)/
const DOCUMENT = /<<(-?)[ \t]*((?:'[^'\n]*'|"[^"\n]*"|[^\s;&|<>()'"])+)/y
/** Longer openings come first. */
const EXPANSIONS: readonly (readonly [opening: string, frame: Frame])[] = [
  ['$((', { kind: 'opaque', end: '))' }],
  ['$(', { kind: 'bare', end: ')' }],
  ['${', { kind: 'opaque', end: '}' }],
  ['`', { kind: 'opaque', end: '`' }],
]
const BARE: typeof EXPANSIONS = [
  ...EXPANSIONS,
  ["$'", { kind: 'opaque', end: "'" }],
  ["'", { kind: 'single', end: "'" }],
  ['"', { kind: 'double', end: '"' }],
  ['((', { kind: 'opaque', end: '))' }],
  ['(', { kind: 'bare', end: ')' }],
]
const OPENINGS: Partial<Record<Kind, typeof EXPANSIONS>> = {
  bare: BARE,
  double: EXPANSIONS,
  document: EXPANSIONS,
}
const OPAQUE: Frame = { kind: 'opaque', end: '' }
const EXPANDED = new RegExp(String.raw`(?!\\?${ADDRESS})[\\$\x60]`, 'g')

/** The slots of a script. Each value is quoted or escaped as the shell needs it at its place. */
export function shellSlots(marked: Marked): Slot[] {
  const { text, places } = marked
  const scanner = SHELL.test(text) ? new Scanner(text) : undefined
  return places.map(place => {
    const { start, end } = place
    const frame = scanner?.frameAt(start) ?? OPAQUE
    if (frame.kind === 'bare' && place.isAlone) return verbatim(place, 'commands')
    const isWord = /\s/.test(text[start - 1] ?? ' ') && /[\s;)]/.test(text[end] ?? ' ')
    return { start, end, fill: filling => fill(frame, isWord, place, filling) }
  })
}

function fill({ kind, end, stripsTabs }: Frame, isWord: boolean, place: Place, filling: Filling): string {
  const value = filling.valueAt(place)
  if (/[\0\r]/.test(value))
    throw filling.error(place, 'has a NUL or a carriage return, which a script cannot hold', 'use base64')
  switch (kind) {
    case 'comment':
      return value.replaceAll('\n', ' ')
    case 'single':
      return inSingleQuotes(value)
    case 'double':
      return value.replaceAll(EXPANDED, '\\$&').replaceAll('"', '\\"')
    case 'document':
    case 'quoted-document':
      if (value.split('\n').some(line => line === end || (stripsTabs && line.startsWith('\t'))))
        throw filling.error(place, 'has a line that this here-document cannot hold', 'put it between quotes')
      return kind === 'document' ? value.replaceAll(EXPANDED, '\\$&') : value
    case 'opaque':
      if (value.split(' ').every(isSimple)) return value
      throw filling.error(place, 'cannot be kept as text here', 'assign it to a shell variable, and use that')
    case 'bare':
      if (isSimple(value)) return value
      if (!isWord || !value.split(' ').every(word => word !== '' && isSimple(word)))
        return `'${inSingleQuotes(value)}'`
      filling.warn(place, 'becomes several words; put it between quotes if it is one')
      return value
  }
}

function inSingleQuotes(value: string): string {
  return value.replaceAll("'", `'\\''`)
}

/** Follows the quoting of a script from its beginning, in one pass. */
class Scanner {
  readonly #text: string
  readonly #frames: Frame[] = [{ kind: 'bare', end: '' }]
  /** Here-documents that begin with the next line. */
  readonly #pending: Frame[] = []
  #at = 0

  constructor(text: string) {
    this.#text = text
  }

  /** The frame at an offset. Offsets must increase. */
  frameAt(offset: number): Frame {
    while (this.#at < offset) this.#at += this.#step(this.#frames.at(-1)!)
    // The offset was skipped if it follows a backslash, or is in the name of a here-document.
    return this.#at === offset ? this.#frames.at(-1)! : OPAQUE
  }

  /** Reads one token, and returns its length. */
  #step({ kind, end, stripsTabs }: Frame): number {
    const [text, at] = [this.#text, this.#at]
    if (kind === 'document' || kind === 'quoted-document') {
      if (text[at - 1] === '\n') {
        const lineEnd = text.indexOf('\n', at)
        const line = text.slice(at, lineEnd === -1 ? undefined : lineEnd)
        if ((stripsTabs ? line.replace(/^\t+/, '') : line) === end) return this.#leave(line.length + 1)
      }
    } else if (end !== '' && text.startsWith(end, at)) return this.#leave(kind === 'comment' ? 0 : end.length)
    if (kind === 'single' || kind === 'comment' || kind === 'quoted-document') return 1
    if (text[at] === '\\') return 2
    const [opening, frame] = OPENINGS[kind]?.find(([opening]) => text.startsWith(opening, at)) ?? ['']
    if (frame === undefined) return kind === 'bare' ? this.#stepBare() : 1
    this.#frames.push(frame)
    return opening.length
  }

  #stepBare(): number {
    const [text, at] = [this.#text, this.#at]
    if (text[at] === '#' && /[\s;&|()]/.test(text[at - 1] ?? ' '))
      this.#frames.push({ kind: 'comment', end: '\n' })
    else if (text[at] === '\n') while (this.#pending.length > 0) this.#frames.push(this.#pending.pop()!)
    else if (text.startsWith('<<<', at)) return 3
    DOCUMENT.lastIndex = at
    const [found, dash, word = ''] = DOCUMENT.exec(text) ?? []
    if (found === undefined) return 1
    const end = word.replaceAll(/['"\\]/g, '')
    this.#pending.push({ kind: end === word ? 'document' : 'quoted-document', end, stripsTabs: dash === '-' })
    return found.length
  }

  #leave(length: number): number {
    this.#frames.pop()
    return length
  }
}
