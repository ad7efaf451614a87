import { UserError } from '#lib/errors.ts'

/** These characters mean nothing to HAProxy's parser. */
const WORD = /^[\w./][\w./:@=-]*$/

/** `Keep` adds a file to a configuration, and returns its path. */
export type Keep = (text: string, ending: string) => string

/** `word` returns a name of a revision for the configuration. @throws UserError if it could add a word or a line */
export function word(text: string): string {
  if (!WORD.test(text)) throw new UserError('a name or path has a character that is not allowed')
  return text
}

/** `hostWord` is `word` for a host, which may be a wildcard. @throws UserError */
export function hostWord(host: string): string {
  return host.startsWith('*.') ? `*.${word(host.slice(2))}` : word(host)
}
