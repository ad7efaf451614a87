import { printable } from '../../printable.ts'

/** A message quotes the user's names and paths, which have no bound of their own. */
const MESSAGE_CHARACTERS_MAX = 1_000

/** The way out of a key that apps do not have. */
export const TAKE_OUT = 'Take it out in a second file, by !reset'

/** `Report` collects the notes and refusals of a translation, each once and each as one line. */
export class Report {
  readonly #refusals = new Set<string>()
  readonly #notes = new Set<string>()
  readonly #shared = new Map<string, Set<string>>()

  refuse(place: string, why: string, wayOut: string): void {
    this.#refusals.add(`${lineOf(place)}: ${lineOf(why)}. ${lineOf(wayOut)}`)
  }

  note(text: string): void {
    this.#notes.add(lineOf(text))
  }

  /** Makes one note for all that share a text, and names them after it. */
  noteFor(name: string, text: string): void {
    this.#shared.set(text, (this.#shared.get(text) ?? new Set<string>()).add(name))
  }

  get refusals(): string[] {
    return [...this.#refusals]
  }

  get notes(): string[] {
    const shared = [...this.#shared].map(([text, names]) => lineOf(`${text} (${[...names].join(', ')})`))
    return [...this.#notes, ...shared]
  }
}

function lineOf(text: string): string {
  const isLong = text.length > MESSAGE_CHARACTERS_MAX
  return printable(isLong ? `${text.slice(0, MESSAGE_CHARACTERS_MAX)}…` : text)
}
