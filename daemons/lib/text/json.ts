import { UserError } from '../errors.ts'
import { type Builder, NotJson, scanJson } from './json-scan.ts'

/** Files that people write have hundreds. */
const VALUES_MAX = 500_000

/**
 * Parses JSON that a person wrote. Unlike `JSON.parse` it refuses a repeated key, and gives the line of a mistake.
 *
 * @param text as `textOf` or `readText` give it
 * @param place name of the file or the request, for the message
 * @throws UserError
 */
export function parseJson(text: string, place: string, valuesMax: number = VALUES_MAX): unknown {
  const builder: Builder<unknown> = {
    scalar: (text, isString) => (isString ? text : JSON.parse(text)),
    list: items => items,
    // Unlike an assignment, fromEntries makes `__proto__` a key like any other.
    map: members => Object.fromEntries(members.map(({ key, value }) => [key, value])),
    repeated: (key, first, second) => {
      const lines =
        first.line === second.line ? `line ${first.line}` : `lines ${first.line} and ${second.line}`
      throw new UserError(`${place}: "${key}" is there twice (${lines})`, 'merge the two, or remove one')
    },
  }
  try {
    return scanJson(text, builder, valuesMax)
  } catch (error) {
    if (!(error instanceof NotJson)) throw error
    throw new UserError(`${place} is not valid JSON: line ${error.line}:${error.column}: ${error.message}`)
  }
}
