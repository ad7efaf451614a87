import type { Programs } from './programs.ts'

/** The binary's JavaScript: the text of each bundle by its name, and the script that starts one of them. */
export interface Bundles {
  loader: string
  texts: Record<string, string>
}

/** The variables that a bundle gets, as a CommonJS module does. */
export const BUNDLE_PARAMETERS = ['exports', 'require', 'module', '__filename', '__dirname']

/** `groupPrograms` returns the programs of each bundle. Names of one module share a bundle, named after the first. */
export function groupPrograms(programs: Programs): Map<string, Programs> {
  const sorted = [...programs].sort(([a], [b]) => (a < b ? -1 : 1))
  const groups = Map.groupBy(sorted, ([, module]) => module).values()
  return new Map(groups.map(group => [group[0]![0], new Map(group)]))
}

/**
 * `loaderSource` generates the binary's main script. Node copies that script into the heap of every process, so it holds
 * no program. The bundles are assets, `NAME.cjs` with its code cache `NAME.cache`, and only the chosen one is read.
 */
export function loaderSource(groups: ReadonlyMap<string, Programs>): string {
  const pairs = [...groups].flatMap(([bundle, programs]) => [...programs.keys()].map(name => [name, bundle]))
  return `'use strict'
const bundles = new Map(${JSON.stringify(pairs)})
const called = require('node:path').basename(process.argv0)
// Called by the binary's own name, the first word is the program.
const name = bundles.has(called) ? called : (process.argv[2] ?? '')
const bundle = bundles.get(name)
if (bundle === undefined) {
  process.stderr.write('orlop: ' + (name === '' ? 'no program named' : 'no program ' + name) + '; it holds: ' + [...bundles.keys()].sort().join(', ') + '\\n')
  process.exitCode = 2
} else {
  const { getRawAsset } = require('node:sea')
  const filename = bundle + '.cjs'
  const text = Buffer.from(getRawAsset(filename)).toString()
  const cachedData = Buffer.from(getRawAsset(bundle + '.cache'))
  const start = require('node:vm').compileFunction(text, ${JSON.stringify(BUNDLE_PARAMETERS)}, { filename, cachedData })
  start(exports, require, module, __filename, __dirname)
}
`
}
