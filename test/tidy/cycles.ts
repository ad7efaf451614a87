// In a cycle of imports, a file runs before one that it needs. Which one depends on the entry point, so a constant can be
// undefined in one program and fine in all tests.

import { resolveImport } from './arrows.ts'
import { importsOf } from './scan.ts'
import { isCode, type Source } from './sources.ts'

/** `checkCycles` finds files that import each other's values, directly or through others. Types do not count. */
export function checkCycles(sources: readonly Source[]): string[] {
  const code = sources.filter(source => isCode(source) || source.path.endsWith('.mjs'))
  const texts = new Map(code.map(({ path, text }) => [path, text]))
  const visited = new Set<string>()
  const problems: string[] = []
  const visit = (path: string, importers: readonly string[]): void => {
    if (importers.includes(path)) {
      const cycle = [...importers.slice(importers.indexOf(path)), path]
      problems.push(`${cycle.join(' → ')} is a cycle of imports; move what they share to a file of its own`)
    }
    if (visited.has(path)) return
    visited.add(path)
    for (const target of valueImportsOf(path, texts.get(path) ?? '')) visit(target, [...importers, path])
  }
  for (const path of texts.keys()) visit(path, [])
  return problems
}

/** A file may name itself, as the program of a thread that it starts. */
function valueImportsOf(path: string, text: string): Set<string> {
  const targets = importsOf(text).flatMap(({ specifier, typeOnly }) =>
    typeOnly ? [] : (resolveImport(path, specifier) ?? []),
  )
  return new Set(targets.filter(target => target !== path))
}
