import type { Origin } from '../plan/plan.ts'
import type { Text, Value } from './document.ts'
import { integerOf, isNothing, LINE_LENGTH_MAX, truthOf, withoutFinalNewlines } from './scalar.ts'

/** `View` reads a map of the document by key. A value that is empty, null or of the wrong kind counts as missing. */
export class View {
  readonly #value: Value | undefined

  constructor(value: Value | undefined) {
    this.#value = value
  }

  /** The position of the map. */
  get origin(): Origin {
    return this.#value?.origin ?? { path: '', line: 0, column: 0 }
  }

  /** Returns the position of a key, or else that of the map. */
  at(key: string): Origin {
    return this.#entry(key)?.origin ?? this.origin
  }

  /** `has` tells whether the key is present and not empty. */
  has(key: string): boolean {
    return this.value(key) !== undefined
  }

  /** `mentions` tells whether the key is present, even without a value. */
  mentions(key: string): boolean {
    return this.#entry(key) !== undefined
  }

  /** The value of a key; undefined when it is unset. */
  value(key: string): Value | undefined {
    const value = this.#entry(key)?.value
    return value === undefined || isNothing(value) ? undefined : value
  }

  /** A text with its place; undefined when it is empty. */
  scalar(key: string): Text | undefined {
    const value = this.value(key)
    return value?.kind === 'text' ? value : undefined
  }

  /** A text; undefined when it is empty. */
  text(key: string): string | undefined {
    return this.scalar(key)?.text
  }

  /** A text of one line, without the line breaks that a block ends with; undefined when it is empty. */
  line(key: string): string | undefined {
    // The check of the schema has reported a longer one as an error.
    const text = withoutFinalNewlines(this.text(key)?.slice(0, LINE_LENGTH_MAX) ?? '')
    return text === '' ? undefined : text
  }

  /** One of a few words, in whichever letter case it is written; undefined when it is empty. */
  word(key: string): string | undefined {
    return this.line(key)?.toLowerCase()
  }

  /** A boolean; undefined when it is unset. */
  flag(key: string): boolean | undefined {
    const value = this.value(key)
    return value === undefined ? undefined : truthOf(value)
  }

  /** An integer; undefined when it is unset. */
  integer(key: string): number | undefined {
    const value = this.value(key)
    return value === undefined ? undefined : integerOf(value)
  }

  /** Texts of a list, those that are not empty, with their places. */
  texts(key: string): { text: string; origin: Origin }[] {
    const value = this.value(key)
    if (value?.kind !== 'list') return []
    return value.items.filter((item): item is Text => item.kind === 'text' && !isNothing(item))
  }

  /** Maps of a list. */
  maps(key: string): View[] {
    const value = this.value(key)
    if (value?.kind !== 'list') return []
    return value.items.filter(item => item.kind === 'map').map(item => new View(item))
  }

  /** A nested map. */
  map(key: string): View {
    return new View(this.value(key))
  }

  #entry(key: string) {
    return this.#value?.kind === 'map' ? this.#value.entries.find(entry => entry.key === key) : undefined
  }
}
