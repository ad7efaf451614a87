import { integerOfWord, isNullWord, numberOfWord, truthOfWord } from '#lib/text/scalar.ts'
import type { Value } from './document.ts'

/** The limit on a value that is not the content of a file or unit: a name, a path, a setting, a key of SSH. */
export const LINE_LENGTH_MAX = 64 * 1024

/** Removes the line breaks that a block ends with. */
export function withoutFinalNewlines(text: string): string {
  return text.replace(/(?<!\n)\n+$/, '')
}

/** `isNothing` tells whether a value is unset: empty, or an unquoted null. */
export function isNothing(value: Value): boolean {
  return value.kind === 'text' && (value.quoted ? value.text === '' : isNullWord(value.text))
}

/** `truthOf` parses a boolean, or returns undefined. Quotes are allowed, since `"true"` is unambiguous here. */
export function truthOf(value: Value): boolean | undefined {
  return value.kind === 'text' ? truthOfWord(value.text.trim()) : undefined
}

/** `integerOf` parses an integer, quoted or not, or returns undefined. */
export function integerOf(value: Value): number | undefined {
  return value.kind === 'text' ? integerOfWord(value.text.trim()) : undefined
}

/** `floatOf` parses a number, quoted or not, or returns undefined. */
export function floatOf(value: Value): number | undefined {
  return value.kind === 'text' ? numberOfWord(value.text.trim()) : undefined
}
