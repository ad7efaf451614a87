import { resolveImport } from './arrows.ts'
import { importsOf, programOf } from './scan.ts'
import { isCode, type Source } from './sources.ts'

/** `PRODUCT` matches the code that must be pure, so that it can be tested in every case and simulated. */
const PRODUCT = /^(build|daemons|update-engine)\/.*\.ts$/
/** `MAY_DO_IO` matches the files whose path says that they do I/O: `host/`, programs, pages for browsers, and tests. */
const MAY_DO_IO =
  /\/host\/|^(update-engine\/server|daemons\/fleetctl\/dashboard)\/page\/|\/main\.ts$|\.test\.ts$/
/** `ENTRY_POINTS` lists the files that only re-export a folder's public names, some of them from `host/`. */
const ENTRY_POINTS = ['daemons/etcd/client.ts', 'daemons/etcdctl/client.ts', 'daemons/journald/mod.ts']

function mustBePure(path: string): boolean {
  return PRODUCT.test(path) && !MAY_DO_IO.test(path) && !ENTRY_POINTS.includes(path)
}

/** `COMPUTING` lists the modules of Node, and the packages, that only compute. */
const COMPUTING = new Set([
  '@rgrove/parse-xml',
  'croner',
  'jsonc-parser/lib/esm/impl/scanner.js',
  'node:assert',
  'node:buffer',
  'node:crypto',
  'node:path',
  'node:path/posix',
  'node:util',
  'node:zlib',
  'tar-stream',
  'xz-decompress',
  '@bufbuild/protobuf',
  '@bufbuild/protobuf/wire',
  'yaml',
])
/**
 * `OUTSIDE` matches uses of the clock, randomness, the process, the network, or a later turn of the event loop.
 * `process.arch` is a constant of the program, and architectures.ts keeps it to one file.
 */
const OUTSIDE =
  /(?<![.\w])(Date\.now|new Date\(\s*\)|Math\.random|random(Bytes|UUID|Int|FillSync|Fill)\(|(setTimeout|setInterval|setImmediate|queueMicrotask|fetch)\(|(performance|console|globalThis)\.|process\.(?!arch\b))/
const REMEDY = 'take it as an argument, or move the file into host/'

/** `checkPurity` reports each import and each word by which a file outside `host/` reaches the outside. */
export function checkPurity(sources: readonly Source[]): string[] {
  return sources.filter(source => isCode(source) && mustBePure(source.path)).flatMap(problemsOf)
}

function problemsOf({ path, text }: Source): string[] {
  const problems: string[] = []
  for (const { specifier, typeOnly } of importsOf(text)) {
    if (typeOnly || COMPUTING.has(specifier)) continue
    const target = resolveImport(path, specifier)
    if (target === undefined || !(mustBePure(target) || target.includes('/generated/')))
      problems.push(`${path} is pure, ${specifier} is not; ${REMEDY}`)
  }
  const lines = programOf(text).split('\n')
  for (const [index, line] of lines.entries()) {
    const word = OUTSIDE.exec(line)?.[0]
    if (word !== undefined) problems.push(`${path}:${index + 1} is pure and uses ${word}; ${REMEDY}`)
  }
  return problems
}
