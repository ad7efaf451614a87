import { UserError } from '#lib/errors.ts'
import { readYamlSettings } from '#lib/text/yaml-values.ts'

/** A file that sets every flag has about a thousand. */
const TOKENS_MAX = 50_000

/**
 * `readYaml` parses YAML into strings, lists and mappings only: each flag knows its type, and `0123` may be a name or a
 * number.
 *
 * @throws UserError with the place of what is wrong
 */
export async function readYaml(text: string, file: string): Promise<unknown> {
  const errorAt = (line: number, message: string) => new UserError(`${file}: line ${line}: ${message}`)
  return readYamlSettings(text, errorAt, { tokensMax: TOKENS_MAX }).value
}
