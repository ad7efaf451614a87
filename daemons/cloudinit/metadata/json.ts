import { UserError } from '#lib/errors.ts'
import { type Builder, NotJson, scanJson } from '#lib/text/json-scan.ts'

/** Takes a line about something that is ignored. */
export type Warn = (line: string) => void

/** Metadata has hundreds. */
const VALUES_MAX = 100_000

/**
 * Parses the JSON of a platform. A repeated key is only a warning, and the last value counts: a machine without its
 * metadata may be out of reach.
 *
 * @param place name of the file, for messages
 * @throws UserError with the line of a mistake
 */
export function parsePlatformJson(text: string, place: string, warn: Warn): unknown {
  const nothing = () => undefined
  const checker: Builder<undefined> = {
    scalar: nothing,
    list: nothing,
    map: nothing,
    repeated: (key, _, { line }) =>
      warn(`${place}: line ${line}: "${key}" is repeated; the last value is used`),
  }
  try {
    scanJson(text, checker, VALUES_MAX)
  } catch (error) {
    if (!(error instanceof NotJson)) throw error
    throw new UserError(`${place}: is not valid JSON: line ${error.line}:${error.column}: ${error.message}`)
  }
  return JSON.parse(text.replace(/^\ufeff/, ''))
}
