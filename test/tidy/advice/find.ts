// The command lines in a text.

import { HOLE } from './texts.ts'

export interface Advice {
  program: string
  words: string[]
  /** As it is printed, from the program's name on. */
  text: string
  /** What stands before it on its line. */
  before: string
}

/** In a sentence, a command without quotes ends before the first of these words. Any other word counts as an operand. */
const PROSE = new Set(
  `a against also and are as at brings by can deletes does ends exited finds first for from gives goes has if in installs instead is it
  lets lists makes moves must names needs of on or printed prints puts reads removes replaces restores say says shows starts stops takes
  tells the then there to tries undoes until was when which will with without writes`.split(/\s+/),
)

/** Punctuation, a comment, a second column, or the shell's next command. */
const END = /[;,:.?](?:\s|$)|\)|\n|\s{2}|\s(?:#|\(|\|\|?\s|&&|\d?>|<\s|8>)|`/
const NPM = { 'npm start': 'up', 'npm run build': 'build' }

/** `adviceIn` finds each call of one of these programs, and of `orlop` by npm. A name alone is no call. */
export function adviceIn(text: string, programs: readonly string[]): Advice[] {
  const names = ['npm run (?:-s )?orlop --', 'npx orlop', ...Object.keys(NPM), ...programs].join('|')
  const found: Advice[] = []
  for (const { 0: name, index } of text.matchAll(
    new RegExp(`(?<![\\w/.@=-]|-u |--tag )(?:${names})(?![\\w/@-])`, 'g'),
  )) {
    const before = text.slice(text.lastIndexOf('\n', index) + 1, index)
    const rest = restOf(before, text.slice(index + name.length))
    const verb = NPM[name as keyof typeof NPM]
    const words = wordsOf(rest.replaceAll(/(?<=\w)\|\S+|\.\.\.|…/g, ''))
    if (verb !== undefined && words[0] !== undefined && words.shift() !== '--')
      words.splice(0, Infinity, '--npm keeps flags before --')
    if (verb !== undefined) words.unshift(verb)
    // The frame of a usage line gets its words from the program's own table.
    if (words.length === 0 || (before.endsWith('usage: ') && words.slice(0, 2).includes(HOLE))) continue
    if (words.at(-2) === 'help' && /^(COMMAND|<?command>?|§)$/.test(words.at(-1)!)) words.pop()
    const program = /^np[mx] /.test(name) ? 'orlop' : name
    found.push({ program, words, text: name + rest, before })
  }
  return found
}

/** `restOf` returns the part of the text after a program's name that belongs to its command line. */
function restOf(before: string, after: string): string {
  if (!after.startsWith(' ')) return ''
  const quote = /([`'"])(?:sudo |\w+=\w+ )*$/.exec(before)?.[1]
  const quoted =
    quote !== undefined && after.includes(quote) ? after.slice(0, after.indexOf(quote)) : undefined
  const line = withoutOptional(quoted ?? after)
  // The blanks and signs inside an operand's quotes end nothing, and neither do the dots of `NAME...` or of a target `.`.
  const masked = line.replaceAll(/(?<= )(?:'[^'\n]*'|"[^"\n]*")|\.\.\.|(?<=[ /])\.(?=\s|$)/g, one =>
    '_'.repeat(one.length),
  )
  const cut = line.slice(0, END.exec(masked)?.index)
  if (quoted !== undefined) return cut
  // The `on` of `maintenance shop on` begins no phrase.
  const prose = [...masked.slice(0, cut.length).matchAll(/ (?!on(?: -|$))(\S+)/g)].find(([, word]) =>
    PROSE.has(word!),
  )
  return cut.slice(0, prose?.index).replace(/(?<=^[^'"]*)['"]$/, '')
}

/** A usage line is judged by its shortest form. */
function withoutOptional(text: string): string {
  const shorter = text.replace(/ ?\[[^[\]]*\](\.\.\.)?/, '')
  return shorter === text ? text : withoutOptional(shorter)
}

function wordsOf(text: string): string[] {
  return [...text.matchAll(/(?:'[^']*'|"[^"]*"|\S)+/g)].map(([word]) => word.replaceAll(/['"]/g, ''))
}

/** `isPlaceholder` tells whether a word is or has something that the reader or the program fills in. */
export function isPlaceholder(word: string): boolean {
  return word.includes(HOLE) || /^[A-Z][A-Z.:=-]*$/.test(word)
}
