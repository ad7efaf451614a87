import { LineCounter, parseDocument } from 'yaml'
import { UserError } from '#lib/errors.ts'
import { describeMistake } from '#lib/text/mistake.ts'

/**
 * `readYaml` parses YAML into strings, lists and mappings only: each flag knows its type, and `0123` may be a name or a
 * number. No other code here depends on the YAML library.
 *
 * @throws UserError with the place of what is wrong
 */
export async function readYaml(text: string, file: string): Promise<unknown> {
  const lineCounter = new LineCounter()
  const document = parseDocument(text, { schema: 'failsafe', lineCounter, prettyErrors: false })
  const [error] = document.errors
  if (error === undefined) return document.toJS() as unknown
  const { message, offset } = describeMistake(error, text)
  throw new UserError(`${file}: line ${lineCounter.linePos(offset).line}: ${message}`)
}
