import { UserError } from '#lib/errors.ts'

/** `Count` holds the default and the upper bound of a flag that takes a number. */
export interface Count {
  otherwise: number
  max: number
}

/**
 * `countOf` reads the value of such a flag.
 *
 * @throws UserError unless it is a whole number from 1 to the bound
 */
export function countOf(flag: string, text: string | undefined, { otherwise, max }: Count): number {
  if (text === undefined) return otherwise
  const count = /^\d{1,9}$/.test(text) ? Number(text) : 0
  if (count < 1 || count > max)
    throw new UserError(`invalid ${flag} '${text}'`, `give a whole number from 1 to ${max}`)
  return count
}
