import { parseDuration } from '../cli/duration.ts'
import { numberOfWord } from '../text/scalar.ts'

/** Maps time units as systemd and people write them to Go's. */
const UNITS: readonly (readonly [word: RegExp, unit: string])[] = [
  [/^(milliseconds?|msecs?)$/i, 'ms'],
  [/^(seconds?|secs?|s)$/i, 's'],
  [/^(minutes?|mins?)$/i, 'm'],
  [/^(hours?|hrs?|h)$/i, 'h'],
]

/**
 * Milliseconds of `30s`, `1m30s`, `30 sec`, `1min 30s`; undefined for an invalid duration, and for a number without a
 * unit.
 */
export function parseSpan(text: string): number | undefined {
  const words = text.replaceAll(/\s+/g, '').replaceAll(/[a-zµμ]+/gi, word => {
    const known = UNITS.find(([pattern]) => pattern.test(word))
    return known === undefined ? word : known[1]
  })
  return parseDuration(words)
}

/** Milliseconds of a number of seconds, or of a time with its unit; undefined otherwise. */
export function parseSeconds(text: string): number | undefined {
  const seconds = numberOfWord(text)
  return seconds === undefined ? parseSpan(text) : seconds * 1000
}
