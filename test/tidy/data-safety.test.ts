// Each row of docs/data-safety.md names a test that `npm test` runs, and that loads the code which the row is about.

import { posix } from 'node:path'
import t from 'tap'
import { describe, type Tier, tierOf } from '../runner/discover.ts'
import { resolveImport } from './arrows.ts'
import { importsOf, stringsOf } from './scan.ts'
import { listSources } from './sources.ts'

const PAGE = 'docs/data-safety.md'
const QUICK: readonly Tier[] = ['unit', 'quick']
/** A helper of the tests starts a program by the path of its main module. */
const PROGRAM = /(?:daemons|update-engine|build)\/[\w/-]+\/main\.ts/

type Texts = ReadonlyMap<string, string>

/** `loadedBy` follows a test's imports, and those of the programs that it starts. An import of types loads nothing. */
function loadedBy(test: string, texts: Texts, known: Map<string, string[]>): Set<string> {
  const loaded = new Set([test])
  for (const path of loaded) {
    if (!known.has(path)) known.set(path, modulesOf(path, texts.get(path) ?? ''))
    for (const next of known.get(path)!) loaded.add(next)
  }
  return loaded
}

function modulesOf(path: string, text: string): string[] {
  const imported = importsOf(text).flatMap(({ specifier, typeOnly }) =>
    typeOnly ? [] : (resolveImport(path, specifier) ?? []),
  )
  if (!path.startsWith('test/') && !path.endsWith('.test.ts')) return imported
  return [...imported, ...stringsOf(text).flatMap(({ literal }) => PROGRAM.exec(literal)?.[0] ?? [])]
}

function checkRows(texts: Texts, tierOfPath: (path: string) => Tier): string[] {
  const known = new Map<string, string[]>()
  const [tables = ''] = texts.get(PAGE)!.split('\n## Where absence still counts')
  return tables.split('\n').flatMap((row, at, rows) => {
    const isRule = (line = '') => /^\|[-| :]+$/.test(line)
    if (!row.startsWith('|') || isRule(row) || isRule(rows[at + 1])) return []
    const links = [...row.matchAll(/\]\((\.\.\/[^)#]+)/g)].map(([, link]) => posix.join('docs', link!))
    const tests = links.filter(link => link.endsWith('.test.ts'))
    const quick = tests.filter(test => texts.has(test) && QUICK.includes(tierOfPath(test)))
    const loaded = quick.map(test => loadedBy(test, texts, known))
    const unloaded = links.filter(
      link => link.endsWith('.ts') && !tests.includes(link) && !loaded.some(files => files.has(link)),
    )
    return [
      ...(links.length === tests.length ? ['links no code'] : []),
      ...(tests.length === 0 ? ['names no test'] : []),
      ...tests.flatMap(test =>
        quick.includes(test) ? [] : `names ${test}, which \`npm test\` does not run`,
      ),
      ...(quick.length === 0 ? [] : unloaded.map(link => `names no test that loads ${link}`)),
    ].map(problem => `${PAGE}:${at + 1} ${problem}`)
  })
}

t.test('each kind of wrong row is found', async t => {
  const rows = [
    '| destroyed | evidence |',
    '|---|---|',
    '| [a](../a.ts) | [b](../b.ts), [script](../c.sh), [test](../a.test.ts) |',
    '| [a](../daemons/d/main.ts) | [test](../spawns.test.ts) |',
    '| [a](../a.ts) | nothing |',
    '| [a](../a.ts) | [test](../a.test.ts), [test](../long.test.ts), [test](../gone.test.ts) |',
    '| [a](../a.ts) | [types](../types.ts), [test](../a.test.ts) |',
    '| a | [test](../a.test.ts) |',
  ]
  const texts = new Map([
    [PAGE, rows.join('\n')],
    ['a.test.ts', "import { a } from './a.ts'\nimport type { T } from './types.ts'"],
    ['a.ts', "import { b } from './b.ts'"],
    ['long.test.ts', ''],
    ['spawns.test.ts', "spawn(join(ROOT, 'daemons/d/main.ts'))"],
  ])
  t.strictSame(
    checkRows(texts, path => (path === 'long.test.ts' ? 'ci' : 'unit')),
    [
      `${PAGE}:5 names no test`,
      `${PAGE}:6 names long.test.ts, which \`npm test\` does not run`,
      `${PAGE}:6 names gone.test.ts, which \`npm test\` does not run`,
      `${PAGE}:7 names no test that loads types.ts`,
      `${PAGE}:8 links no code`,
    ],
  )
})

t.test('`npm test` has a test for each place that deletes data', async t => {
  const texts = new Map((await listSources()).map(({ path, text }) => [path, text]))
  t.strictSame(
    checkRows(texts, path => tierOf(describe(path))),
    [],
  )
})
