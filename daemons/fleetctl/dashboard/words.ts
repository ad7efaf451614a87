import { linesText } from '../apps/text.ts'

export { byLevel, byName, counted } from '#lib/troubles/words.ts'

/** A browser lays out a longer text slowly, and nobody reads it. */
const TEXT_CHARACTERS_MAX = 4_000

/** `jsonLine` is the only way to the page. It shows the control characters of each text as `fleetctl logs` does. */
export function jsonLine(value: unknown): string {
  const shown = (text: string): string =>
    linesText([text.length > TEXT_CHARACTERS_MAX ? `${text.slice(0, TEXT_CHARACTERS_MAX)}…` : text]).slice(
      0,
      -1,
    )
  return `${JSON.stringify(value, (_, field) => (typeof field === 'string' ? shown(field) : field))}\n`
}
