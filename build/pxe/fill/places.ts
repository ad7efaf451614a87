import { UserError } from '#lib/errors.ts'

/** A `{{name}}` of a template. Offsets are those of the marked text. */
export interface Place {
  name: string
  line: number
  start: number
  end: number
  /** The line holds nothing else. */
  isAlone: boolean
}

/** The values of one machine, and what filling them in has shown. */
export interface Filling {
  valueAt(place: Place): string
  /** Asked where a value could be YAML of its own, such as a list. True inserts it as that, false as text. */
  isYaml(place: Place): boolean
  warn(place: Place, message: string): void
  /** The error for a value that cannot be kept at its place. */
  error(place: Place, message: string, hint: string): UserError
}

/** A range of the marked text that is rewritten for each machine. */
export interface Slot {
  start: number
  end: number
  fill(filling: Filling): string
}

/** `{{name}}`; those of Go's templates, which units hand to Docker, have a dot or more words. */
const PLACE = /\{\{ ?([a-z_][a-z0-9_]*) ?\}\}/gi
/** Words of Go's templates that stand alone. */
const OF_GO: ReadonlySet<string> = new Set(['end', 'else', 'break', 'continue', 'nil'])
const PLACES_MAX = 10_000
/** The machine replaces these in all of its user-data, before it parses any, so they work in values too. */
export const ADDRESS = String.raw`\$(?:public|private)_ipv[46]`
const SIMPLE = new RegExp(String.raw`^(?:[\p{L}\p{N}_@%+=:,./-]|${ADDRESS})*$`, 'u')

/** Tells whether a value is at most one word, without quotes, escapes or operators. */
export function isSimple(value: string): boolean {
  return SIMPLE.test(value)
}

/** A template in which each `{{name}}` has become a word of its own, so that it can be parsed before it is filled. */
export class Marked {
  readonly text: string
  readonly places: Place[] = []
  readonly #marker: RegExp

  /** @param names those that have values; a word of Go's templates is a place only if it is among them */
  constructor(template: string, path: string, names: ReadonlyMap<string, string>) {
    const taken = new Set(Array.from(template.matchAll(/q(\d+)(?=q)/g), ([, digits]) => digits))
    let nonce = 0
    while (taken.has(String(nonce))) nonce++
    // The first letter may be overwritten to make a comment of the line.
    this.#marker = new RegExp(`[z#]q${nonce}q(\\d+)z`, 'g')
    let start = 0
    const lines = template.split('\n').map((source, index) => {
      const length = source.trim().length
      let shift = 0
      const marked = source.replaceAll(PLACE, (found: string, name: string, at: number) => {
        if (OF_GO.has(name) && !names.has(name)) return found
        if (this.places.length === PLACES_MAX)
          throw new UserError(`${path}:${index + 1}: more than ${PLACES_MAX} placeholders`)
        const marker = `zq${nonce}q${this.places.length}z`
        const begin = start + at + shift
        const isAlone = found.length === length
        this.places.push({ name, line: index + 1, start: begin, end: begin + marker.length, isAlone })
        shift += marker.length - found.length
        return marker
      })
      start += marked.length + 1
      return marked
    })
    this.text = lines.join('\n')
  }

  /** The places in a part of the marked text, or in what a parser made of it. */
  placesIn(part: string): Place[] {
    return Array.from(part.matchAll(this.#marker), ([, index]) => this.places[Number(index)]!)
  }

  /** Replaces the places in such a part. */
  replace(part: string, valueAt: (place: Place) => string): string {
    return part.replaceAll(this.#marker, (_, index: string) => valueAt(this.places[Number(index)]!))
  }
}

/** The words of Go's templates that a machine has values for. Machines that agree in them can share a `Marked`. */
export function goWordsIn(names: ReadonlyMap<string, string>): string {
  return [...OF_GO].filter(word => names.has(word)).join()
}

/** A slot for a place that is outside of any text, where a value can only be meant as a part of the document. */
export function verbatim(place: Place, language: string): Slot {
  const fill = (filling: Filling): string => {
    const value = filling.valueAt(place)
    if (!isSimple(value)) filling.warn(place, `is inserted as ${language}, not as text`)
    return value
  }
  return { start: place.start, end: place.end, fill }
}
