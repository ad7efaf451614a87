import t from 'tap'
import { checkBuildReadme, checkPairs } from './folders.ts'
import { listSources, type Source } from './sources.ts'

const sources = await listSources()
const importing = (path: string, specifier: string): Source => ({
  path,
  text: `import { a } from '${specifier}'`,
})

t.test('no new pair of folders imports each other', t => {
  const there = importing('build/a/host/x.ts', '../../b/y.ts')
  const back = importing('build/b/z.ts', '../a/w.ts')
  t.strictSame(checkPairs([there, back], []), [
    'build/{a,b} import each other: build/a/host/x.ts imports ../../b/y.ts, and build/b/z.ts imports ../a/w.ts',
  ])
  t.strictSame(checkPairs([there, back], ['build/{a,b}']), [])
  t.strictSame(checkPairs([there], ['build/{a,b}']), [
    'build/{a,b} no longer import each other; remove the pair from test/tidy/folders.ts',
  ])
  const shared = [
    importing('daemons/lib/a/x.ts', '#lib/b/y.ts'),
    importing('daemons/lib/b/y.ts', '../a/x.ts'),
  ]
  t.strictSame(checkPairs(shared, ['daemons/lib/{a,b}']), [], '#lib is resolved')
  t.strictSame(checkPairs([there, { ...back, path: 'build/b/z.test.ts' }], []), [], 'tests do not count')
  const nested = [importing('build/a/x.ts', './b/y.ts'), importing('build/a/b/y.ts', '../x.ts')]
  t.strictSame(checkPairs(nested, []), [], 'a folder and its parent are not a pair')
  t.strictSame(checkPairs(sources), [])
  t.end()
})

t.test('build/README.md has a row for each folder', t => {
  const readme = { path: 'build/README.md', text: '| `a/` | one |\n| `gone/` | two |\n' }
  const files = ['build/a/x.ts', 'build/b/host/x.ts', 'build/x.ts'].map(path => ({ path, text: '' }))
  t.strictSame(checkBuildReadme([readme, ...files]), [
    'build/README.md has no row for b/',
    'build/README.md: gone/ does not exist',
  ])
  t.strictSame(checkBuildReadme(sources), [])
  t.end()
})
