import type { Flags } from '#lib/cli/flags.ts'
import { UserError } from '#lib/errors.ts'

/**
 * `choice` returns the text of a flag that must be one of `values`.
 *
 * @throws UserError
 */
export function choice<T extends string>(flags: Flags, name: string, values: readonly T[]): T {
  const text = flags.text(name)
  if ((values as readonly string[]).includes(text)) return text as T
  throw new UserError(
    `invalid value ${JSON.stringify(text)} for flag -${name}: must be one of ${values.join(', ')}`,
  )
}

/** `list` splits the text of a flag at its commas. */
export function list(flags: Flags, name: string): string[] {
  return flags
    .text(name)
    .split(',')
    .map(part => part.trim())
    .filter(part => part !== '')
}

/**
 * `allowList` is like `list`, for a flag that allows everything when it is empty. Commas alone, as a template with empty
 * variables leaves them, must not lift the restriction.
 *
 * @throws UserError
 */
export function allowList(flags: Flags, name: string): string[] {
  const items = list(flags, name)
  if (items.length === 0 && flags.text(name).includes(','))
    throw new UserError(`--${name} has commas, but no name`, 'give the names, or leave the flag out')
  return items
}
