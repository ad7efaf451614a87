import { UserError } from '#lib/errors.ts'
import { sniff } from '../../daemons/cloudinit/cloudconfig/format.ts'
import { type Filling, goWordsIn, Marked, type Place, type Slot, verbatim } from './fill/places.ts'
import { shellSlots } from './fill/shell.ts'
import { yamlSlots } from './fill/yaml.ts'

/** The user-data of one machine. */
export interface Filled {
  text: string
  /** Places whose value is not inserted as exactly its text. */
  warnings: { line: number; message: string }[]
  /** Names whose value could be YAML of its own, such as a list. */
  ambiguous: Set<string>
}

/** Machines read no larger document. */
const CHARACTERS_MAX = 8 * 1024 * 1024

/** User-data with `{{name}}` in it. It is parsed once, and filled for each machine so that values stay text. */
export class Template {
  readonly text: string
  readonly path: string
  readonly #parsed = new Map<string, { marked: Marked; slots: Slot[] }>()

  /** @param path for messages */
  constructor(text: string, path: string) {
    this.text = text
    this.path = path
  }

  /**
   * @param asYaml those of `Filled.ambiguous` that are inserted as YAML
   * @throws UserError for a name without a value, or a value that its place cannot hold, with its line
   */
  fill(values: ReadonlyMap<string, string>, asYaml: ReadonlySet<string> = new Set()): Filled {
    const { marked, slots } = this.#parse(values)
    const filled: Filled = { text: '', warnings: [], ambiguous: new Set() }
    const filling: Filling = {
      valueAt: ({ name }) => values.get(name)!,
      isYaml({ name }) {
        filled.ambiguous.add(name)
        return asYaml.has(name)
      },
      warn: ({ name, line }, message) => filled.warnings.push({ line, message: `{{${name}}} ${message}` }),
      error: (place, message, hint) => this.#error(place, message, hint),
    }
    this.#checkValues(marked.places, values)
    let at = 0
    for (const slot of slots) {
      filled.text += marked.text.slice(at, slot.start) + slot.fill(filling)
      at = slot.end
    }
    filled.text += marked.text.slice(at)
    return filled
  }

  #parse(values: ReadonlyMap<string, string>): { marked: Marked; slots: Slot[] } {
    const key = goWordsIn(values)
    if (!this.#parsed.has(key)) {
      const marked = new Marked(this.text, this.path, values)
      this.#parsed.set(key, { marked, slots: marked.places.length === 0 ? [] : slotsOf(marked) })
    }
    return this.#parsed.get(key)!
  }

  #checkValues(places: readonly Place[], values: ReadonlyMap<string, string>): void {
    let length = this.text.length
    for (const place of places) {
      const value = values.get(place.name)
      if (value === undefined) {
        const known = [...values.keys()].join(', ') || 'none'
        throw this.#error(place, 'has no value for this machine', `defined names: ${known}`)
      }
      length += value.length
      if (length > CHARACTERS_MAX)
        throw this.#error(
          place,
          `makes the file longer than ${CHARACTERS_MAX} characters`,
          'shorten the value',
        )
    }
  }

  #error({ name, line }: Place, message: string, hint: string): UserError {
    return new UserError(`${this.path}:${line}: {{${name}}} ${message}`, hint)
  }
}

function slotsOf(marked: Marked): Slot[] {
  const { format } = sniff(Buffer.from(marked.text))
  if (format === 'script') return shellSlots(marked)
  if (format === 'unknown') return marked.places.map(place => verbatim(place, 'user-data'))
  return yamlSlots(marked, format)
}

/**
 * Puts values in the place of `{{name}}`, as text.
 *
 * @param path for messages
 * @throws UserError as `Template.fill` does
 */
export function fillTemplate(text: string, values: ReadonlyMap<string, string>, path: string): string {
  return new Template(text, path).fill(values).text
}
