import type { FlagSpec } from '#lib/cli/flags.ts'
import { namesMeant, type Topic } from '../command.ts'

export interface Found<T> {
  /** The commands that were named, from the group to the last. */
  path: T[]
  /** The line without their names. */
  rest: string[]
  /** A word that stands where a command should, and is none. */
  unknown: string | undefined
  /** The commands that begin with `unknown`. */
  candidates?: string[]
}

/**
 * `findCommand` follows the names in a line, or their unambiguous beginnings. Flags may stand before and between them.
 * The word `help` in the place of a command becomes `--help`.
 */
export function findCommand<T extends Topic>(
  top: readonly T[],
  globals: readonly FlagSpec[],
  line: readonly string[],
): Found<T> {
  const path: T[] = []
  const rest = [...line]
  for (let level: readonly T[] | undefined = top; level !== undefined;) {
    const at = firstOperand(rest, [...globals, ...level.flatMap(flagsBelow)])
    const word = rest[at]
    if (word === undefined) break
    if (word === 'help' || (level === top && namesMeant(word, ['help']).length > 0)) {
      rest[at] = '--help'
      continue
    }
    const candidates = namesMeant(
      word,
      level.map(({ name }) => name),
    )
    if (candidates.length !== 1) return { path, rest, unknown: word, candidates }
    const command: T = level.find(({ name }) => name === candidates[0])!
    path.push(command)
    rest.splice(at, 1)
    level = command.commands
  }
  return { path, rest, unknown: undefined }
}

function flagsBelow({ flags = [], commands = [] }: Topic): FlagSpec[] {
  return [...flags, ...commands.flatMap(flagsBelow)]
}

function firstOperand(words: readonly string[], specs: readonly FlagSpec[]): number {
  for (let at = 0; at < words.length && words[at] !== '--'; at++) {
    const word = words[at]!
    if (!word.startsWith('-')) return at
    const name = /^(?:--([^=]+)|-(.))$/.exec(word)?.slice(1).find(Boolean)
    const named = specs.filter(({ names }) => name !== undefined && names.includes(name))
    if (named.length > 0 && named.every(({ type }) => type !== 'bool')) at++
  }
  return words.length
}
