import t from 'tap'
import { checkCycles } from './cycles.ts'
import { listSources, type Source } from './sources.ts'

const file = (path: string, ...lines: string[]): Source => ({ path, text: lines.join('\n') })
const problem = (...paths: string[]) =>
  `${paths.join(' → ')} is a cycle of imports; move what they share to a file of its own`
const a = file('build/a.ts', "import { b } from './b.ts'")

t.test("two files that import each other's values are found", t => {
  const backs = [
    "import { a } from './a.ts'",
    "import { type A, a } from './a.ts'",
    "import {\n  a,\n} from './a.ts'",
    "import './a.ts'",
    "export { a } from './a.ts'",
    "const { a } = await import('./a.ts')",
  ]
  for (const back of backs)
    t.strictSame(
      checkCycles([a, file('build/b.ts', back)]),
      [problem('build/a.ts', 'build/b.ts', 'build/a.ts')],
      back,
    )
  t.end()
})

t.test('a longer cycle is named once, without the files that only lead to it', t => {
  const files = [
    file('build/main.ts', "import { x } from '#lib/x.ts'", "import { y } from '#lib/y.ts'"),
    file('daemons/lib/x.ts', "import { y } from './y.ts'"),
    file('daemons/lib/y.ts', "import { z } from './z.ts'"),
    file('daemons/lib/z.ts', "import { x } from '#lib/x.ts'"),
  ]
  t.strictSame(checkCycles(files), [problem(...['x', 'y', 'z', 'x'].map(name => `daemons/lib/${name}.ts`))])
  t.end()
})

t.test('types, and two ways to one file, make no cycle', t => {
  for (const back of ["import type { A } from './a.ts'", "export type { A } from './a.ts'"])
    t.strictSame(checkCycles([a, file('build/b.ts', back)]), [], back)
  const both = file('build/c.ts', "import { a } from './a.ts'", "import { b } from './b.ts'")
  t.strictSame(checkCycles([both, a, file('build/b.ts')]), [])
  t.end()
})

t.test('the repository has no cycle', async t => {
  t.strictSame(checkCycles(await listSources()), [])
})
