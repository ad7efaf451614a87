import type { FlagType } from '#lib/cli/flags.ts'
import { integerOfWord, truthOfWord } from '#lib/text/scalar.ts'

const QUOTED = /^(["'])(.*)\1$/s

/**
 * `wordForFlag` normalizes booleans and numbers as people write them in files: `yes`, `On`, `1_000`, `1e4`. Other text
 * passes through, so that the flag can reject it.
 */
export function wordForFlag(type: FlagType, text: string): string {
  const word = text.trim()
  if (type === 'bool') return String(truthOfWord(word) ?? word)
  if (type === 'int' || type === 'uint') return String(integerOfWord(word) ?? word)
  return word
}

/** `wordOfKey` does the same for a key of the configuration file, where a time without a unit is in nanoseconds. */
export function wordOfKey(type: FlagType, text: string): string {
  const nanoseconds = type === 'duration' ? integerOfWord(text.trim()) : undefined
  return nanoseconds === undefined ? wordForFlag(type, text) : `${nanoseconds}ns`
}

/**
 * `wordOfVariable` does the same for an environment variable. It also strips Windows line endings and surrounding
 * quotes, which only some readers of environment files remove.
 */
export function wordOfVariable(type: FlagType, value: string): string {
  const word = value.trim()
  return wordForFlag(type, QUOTED.exec(word)?.[2] ?? word)
}
