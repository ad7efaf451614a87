import { ORLOP_VERSION } from '../version.ts'
import type { Programs } from './programs.ts'

/** The binary's JavaScript: the text of each bundle by its name, and the script that starts one of them. */
export interface Bundles {
  loader: string
  texts: Record<string, string>
}

/** The variables that a bundle gets, as a CommonJS module does. */
export const BUNDLE_PARAMETERS = ['exports', 'require', 'module', '__filename', '__dirname']

/**
 * Node loads these modules when a program first uses them. Most programs never do, and save the time and the memory.
 * Modules that most programs need are not here: once a program has set a flag of V8, Node cannot use its own code cache
 * any more. Nor is one that is itself a function, which the stand-in could not be.
 */
const LATE_MODULES = 'dns dns/promises http2 https inspector/promises readline tls v8 zlib'
  .split(' ')
  .map(name => `node:${name}`)

/** The stand-in asks its prototype once for each name, and is a plain object from then on. */
const LATE_REQUIRE = `const late = new Set(${JSON.stringify(LATE_MODULES)})
const lateRequire = id => !late.has(id) ? require(id) : Object.create(new Proxy({}, {
  get(_, key, standIn) {
    if (key === '__esModule') return undefined
    const value = require(id)[key]
    Reflect.defineProperty(standIn, key, { value })
    return value
  },
}))`

/** These programs answer `--version` as their originals do, because tools read that. */
const IMITATIONS = 'coreos-cloudinit etcd etcdctl etcdutl fleetctl fleetd locksmithctl locksmithd'.split(' ')

/** The commit is read from the system, because a binary that had it would have to be packed again after each commit. */
const PRINT_VERSION = `let system = ''
  try {
    system = require('node:fs').readFileSync('/usr/lib/os-release', 'utf8')
  } catch {}
  const commit = /^ORLOP_COMMIT=(.+)$/m.exec(system)?.[1].replace('-', ', ') ?? 'unknown'
  process.stdout.write(name + ' of Orlop ${ORLOP_VERSION} (commit ' + commit + ')\\n')`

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
${LATE_REQUIRE}
const called = require('node:path').basename(process.argv0)
// Called by the binary's own name, the first word is the program.
const name = bundles.has(called) ? called : (process.argv[2] ?? '')
const bundle = bundles.get(name)
const words = process.argv.slice(bundles.has(called) ? 2 : 3).join(' ')
if (bundle === undefined) {
  process.stderr.write('orlop: ' + (name === '' ? 'no program named' : 'no program ' + name) + '; it holds: ' + [...bundles.keys()].sort().join(', ') + '\\n')
  process.exitCode = 2
} else if (/^--?version$/.test(words) && !${JSON.stringify(IMITATIONS)}.includes(name)) {
  ${PRINT_VERSION}
} else {
  const { getRawAsset } = require('node:sea')
  const filename = bundle + '.cjs'
  const text = Buffer.from(getRawAsset(filename)).toString()
  const cachedData = Buffer.from(getRawAsset(bundle + '.cache'))
  const start = require('node:vm').compileFunction(text, ${JSON.stringify(BUNDLE_PARAMETERS)}, { filename, cachedData })
  start(exports, lateRequire, module, __filename, __dirname)
}
`
}
