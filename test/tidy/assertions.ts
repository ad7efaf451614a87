// Forms of tap's assertions that pass when they should not.

import { programOf } from './scan.ts'
import { isCode, type Source } from './sources.ts'

const LOOSE = /\b\w+\.(same|notSame)\(/g
/** These compare a part: an empty list or object as the pattern fits every list or object. */
const PARTIAL = /\bt\.(match|has|hasStrict|matchStrict)\(/g
/** Children inherit the real environment, whatever object stands in its place. */
const OTHER_ENVIRONMENT = /\bprocess\.env = |\bintercept\(process, 'env'/g
const EMPTY = /(?:^|[:,[])\s*(\[\]|\{\})\s*(?=[,}\]]|$)/

/** `checkAssertions` finds loose comparisons, and patterns that cannot fail. */
export function checkAssertions(sources: readonly Source[]): string[] {
  const problems: string[] = []
  for (const { path, text } of sources.filter(isCode)) {
    if (!text.includes("from 'tap'")) continue
    const program = programOf(text)
    const place = (at: number): string => `${path}:${program.slice(0, at).split('\n').length}`
    for (const { index, 1: name } of program.matchAll(LOOSE))
      problems.push(`${place(index)}: ${name} takes '1' for 1; use strictSame or strictNotSame`)
    for (const { index } of text.matchAll(OTHER_ENVIRONMENT))
      if (program[index] !== ' ')
        problems.push(`${place(index)}: children do not see another process.env; call useEnvironment`)
    for (const { index, 0: call, 1: name } of program.matchAll(PARTIAL)) {
      const empty = EMPTY.exec(argumentsOf(program, index + call.length)[1] ?? '')?.[1]
      if (empty !== undefined)
        problems.push(
          `${place(index)}: in t.${name}, ${empty} matches anything of its kind; use t.strictSame`,
        )
    }
  }
  return problems
}

/** The arguments that begin at `start`. The insides of calls among them are left out: they are not part of the pattern. */
function argumentsOf(program: string, start: number): string[] {
  const found = ['']
  let [brackets, parentheses] = [0, 0]
  for (let at = start; at < program.length && parentheses >= 0; at++) {
    const char = program[at]!
    if (char === '(') parentheses += 1
    else if (char === ')') parentheses -= 1
    else if ('[{'.includes(char)) brackets += 1
    else if (']}'.includes(char)) brackets -= 1
    if (parentheses !== 0) continue
    if (char === ',' && brackets === 0) found.push('')
    else found[found.length - 1] += char
  }
  return found
}
