/** The way to call `orlop` in a checkout. Messages and examples are written in this form. */
export const IN_CHECKOUT = 'npm run orlop --'

/** `ADVICE` matches only at the start of a line, a quotation, or a chained or substituted command. Anything else is user text. */
const ADVICE = /(?<=^ *|`|&& |<\()npm (?:run (?:(?:-s )?orlop --|build\b)|start\b(?: --)?)/gm

/**
 * Rewrites the commands in a message to the form that this user has to type.
 *
 * @param call how `orlop` is called, such as `npx orlop`
 */
export function asCalled(call: string, message: string): string {
  if (call === IN_CHECKOUT) return message
  return message.replace(ADVICE, words => {
    if (words.endsWith('orlop --')) return call
    return words.startsWith('npm start') ? `${call} up` : `${call} build`
  })
}
