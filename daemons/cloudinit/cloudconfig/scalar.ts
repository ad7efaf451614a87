import { integerOfWord, isNullWord, numberOfWord, truthOfWord } from '#lib/text/scalar.ts'
import type { Value } from './document.ts'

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
