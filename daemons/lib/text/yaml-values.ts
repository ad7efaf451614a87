import { isAlias, isMap, isNode, isScalar, isSeq } from 'yaml'
import { parseYaml, type YamlLimits } from './yaml.ts'

/** A value of YAML without types: the reader knows whether `0123` is a name or a number. No value is `''`. */
export type YamlValue = string | YamlValue[] | { [key: string]: YamlValue }

export interface YamlSettings {
  /** Null if the document is empty. */
  value: YamlValue | null
  /** The line of each key at the top level. */
  lines: ReadonlyMap<string, number>
}

/**
 * Reads a file of settings into plain values, with aliases expanded.
 *
 * @param errorAt makes the error for the first mistake, which may be a repeated key or an alias without an anchor
 */
export function readYamlSettings(
  text: string,
  errorAt: (line: number, message: string) => Error,
  limits: Partial<YamlLimits> = {},
): YamlSettings {
  const { contents, mistakes, lines: counter, targets } = parseYaml(text, limits)
  if (mistakes[0] !== undefined) throw errorAt(mistakes[0].line, mistakes[0].message)
  const lineOf = (node: unknown) => counter.linePos(isNode(node) ? (node.range?.[0] ?? 0) : 0).line
  const read = (node: unknown, lines = new Map<string, number>()): YamlValue => {
    if (isAlias(node)) {
      if (targets.has(node)) return read(targets.get(node))
      throw errorAt(lineOf(node), `the alias *${node.source} has no anchor &${node.source} before it`)
    }
    if (isSeq(node)) return node.items.map(item => read(item))
    if (!isMap(node)) return isScalar(node) ? String(node.value ?? '') : ''
    const entries = node.items.map(({ key, value }): [string, YamlValue] => {
      const name = read(key)
      if (typeof name !== 'string') throw errorAt(lineOf(key), 'a key cannot be a list or a map')
      if (lines.has(name))
        throw errorAt(lineOf(key), `${JSON.stringify(name)} is already set in line ${lines.get(name)}`)
      lines.set(name, lineOf(key))
      return [name, read(value)]
    })
    // Unlike an assignment, fromEntries makes `__proto__` a key like any other.
    return Object.fromEntries(entries)
  }
  const lines = new Map<string, number>()
  return { value: contents === null ? null : read(contents, lines), lines }
}
