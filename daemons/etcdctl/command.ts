import type { FlagSpec, Flags } from '#lib/cli/flags.ts'
import { quote } from '#lib/cli/quote.ts'
import type { Settings } from './etcdctl-flags.ts'
import type { Io } from './io.ts'

export interface Call {
  flags: Flags
  /** The positional arguments. */
  words: readonly string[]
  settings: Settings
  io: Io
}

/** A `Topic` is a command or a group of them, as the help sees it. */
export interface Topic {
  name: string
  /** One line for the help. */
  usage: string
  /** The operands shown after the flags in the help: `<key> <value>`. */
  operands?: string
  /** Paragraphs for the help. */
  description?: readonly string[]
  flags?: readonly FlagSpec[]
  commands?: readonly this[]
}

export interface Command extends Topic {
  /** It reads `--` among its words as a separator of its own. */
  separates?: boolean
  /** Absent for a group. @returns the status of the program @throws Failure for any other end */
  run?: (call: Call) => Promise<number>
}

/** `namesMeant` returns the name that a word is, or else all names that begin with it. */
export function namesMeant(word: string, names: readonly string[]): string[] {
  if (names.includes(word)) return [word]
  return word === '' ? [] : [...new Set(names.filter(name => name.startsWith(word)))]
}

/** `surplusWarnings` names the words that a command without operands was given. The original ignores them silently. */
export function surplusWarnings(path: string, { operands }: Topic, words: readonly string[]): string[] {
  if (operands !== undefined || words.length === 0) return []
  return [`'${path}' takes no operands, and has ignored ${words.map(quote).join(' ')}`]
}

/** A flag that is on or off. */
export function boolFlag(name: string, usage: string, alias?: string): FlagSpec {
  return { names: alias === undefined ? [name] : [name, alias], type: 'bool', usage }
}

/** A flag that takes a whole number; 0 when it is not given. */
export function intFlag(name: string, usage: string): FlagSpec {
  return { names: [name], type: 'int', usage }
}

/** A flag that takes text; `''` when it is not given. */
export function textFlag(name: string, usage: string): FlagSpec {
  return { names: [name], type: 'string', usage }
}
