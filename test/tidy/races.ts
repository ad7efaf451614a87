import { programOf } from './scan.ts'
import { isCode, type Source } from './sources.ts'

/** `a = f(a, await b)` and `a += await b`: `a` is read before the wait and written after it. */
const STALE =
  /(?<!\b(?:const|let) )(?<![\w.#])([\w.#]+) (?:=(?![=>])[^\n]*(?<![\w.#])\1(?![\w.(])[^\n]*\bawait\b|[+*-]= [^\n)]*\bawait\b)/

/**
 * `checkRaces` finds values that one line reads before an `await` and writes after it, which loses concurrent writes.
 */
export function checkRaces(sources: readonly Source[]): string[] {
  const problems: string[] = []
  for (const { path, text } of sources.filter(isCode))
    for (const [index, line] of programOf(text).split('\n').entries()) {
      const name = STALE.exec(line)?.[1]
      if (name !== undefined)
        problems.push(
          `${path}:${index + 1} reads ${name} before it waits; keep the answer, then change ${name}`,
        )
    }
  return problems
}
