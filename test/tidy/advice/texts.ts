// The texts that a source file can print.

import { endOfHole, stringsOf } from '../scan.ts'
import type { Source } from '../sources.ts'

/** It stands for a value of a template that only the running program knows. */
export const HOLE = '§'

export interface Text {
  line: number
  text: string
}

/** What the expression of a template's hole may be, where the source does not tell. */
export type Fillings = (expression: string) => readonly string[] | undefined

/** `textsOf` returns the strings of a program, or the lines of a script or page that are no comments. */
export function textsOf({ path, text }: Source, fillings: Fillings): Text[] {
  if (!/\.(ts|mjs)$/.test(path))
    return text
      .split('\n')
      .map((one, at) => ({
        line: at + 1,
        text: one.replaceAll('\\`', '`').replaceAll(/\$\{[^}]*\}|\$\w+/g, HOLE),
      }))
      .filter(one => !/^\s*#/.test(one.text))
  const constants = new Map(
    [...text.matchAll(/^(?:export )?const ([A-Z_]+) =\s+('[^'\n]*')$/gm)].map(([, name, value]) => [
      name!,
      value!,
    ]),
  )
  const known: Fillings = expression =>
    fillings(expression) ??
    (constants.has(expression) ? [constants.get(expression)!.slice(1, -1)] : undefined)
  return joinedStrings(text).flatMap(({ at, literals }) => {
    const inner: string[] = []
    const variants = variantsOf(literals.flatMap(literal => partsOf(literal, known, inner)))
    const line = text.slice(0, at).split('\n').length
    return [...variants, ...inner].map(one => ({ line, text: one }))
  })
}

/** Strings with a `+` between them are one message. */
function joinedStrings(code: string): { at: number; literals: string[] }[] {
  const joined: { at: number; literals: string[] }[] = []
  let end = 0
  for (const { at, literal } of stringsOf(code)) {
    if (joined.length > 0 && /^\s*\+\s*$/.test(code.slice(end, at))) joined.at(-1)!.literals.push(literal)
    else joined.push({ at, literals: [literal] })
    end = at + literal.length
    if (/^\s*\+\s*[\w(]/.test(code.slice(end, end + 40))) joined.at(-1)!.literals.push(`'${HOLE}'`)
  }
  return joined
}

/**
 * `partsOf` splits a literal into parts, each with the texts that it may be.
 *
 * @param inner gets the strings inside those holes whose value is unknown
 */
function partsOf(literal: string, known: Fillings, inner: string[]): (readonly string[])[] {
  const parts: (readonly string[])[] = []
  let plain = ''
  for (let at = 1; at < literal.length - 1; at++) {
    if (literal[at] === '\\') plain += { n: '\n', t: '\t' }[literal[++at]!] ?? literal[at]
    else if (literal[0] === '`' && literal.startsWith('${', at)) {
      const end = endOfHole(literal, at + 2)
      parts.push([plain], valuesOf(literal.slice(at + 2, end).trim(), known, inner))
      plain = ''
      at = end
    } else plain += literal[at]
  }
  return [...parts, [plain]]
}

function valuesOf(expression: string, known: Fillings, inner: string[]): readonly string[] {
  const given = known(expression)
  if (given !== undefined) return given
  if (!/['`]/.test(expression)) return [HOLE]
  const code = `async () => (${expression})`
  const strings = stringsOf(code)
  const textsIn = (literal: string) => variantsOf(partsOf(literal, known, inner))
  const [yes, no] = strings.slice(-2)
  const isChoice =
    yes !== undefined &&
    no !== undefined &&
    /\?\s*$/.test(code.slice(0, yes.at)) &&
    /^\s*:\s*$/.test(code.slice(yes.at + yes.literal.length, no.at)) &&
    no.at + no.literal.length === code.length - 1
  for (const { literal } of isChoice ? strings.slice(0, -2) : strings) inner.push(...textsIn(literal))
  return isChoice ? [...textsIn(yes.literal), ...textsIn(no.literal)] : [HOLE]
}

/** Each text of each part is in some variant. All their combinations would be too many. */
function variantsOf(parts: readonly (readonly string[])[]): string[] {
  const length = Math.max(...parts.map(texts => texts.length))
  return Array.from({ length }, (_, at) => parts.map(texts => texts[at % texts.length]).join(''))
}
