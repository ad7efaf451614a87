import { execFileSync } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { build } from 'esbuild'
import t from 'tap'
import { readPage } from '../../../update-engine/server/host/page.ts'
import { pageInside } from './page.ts'

const ROOT = resolve(import.meta.dirname, '../../..')

t.test('a bundle has the page in it, the same as in a checkout and each time', async t => {
  const folder = t.testdir()
  const bundle = async inputs => {
    const { outputFiles } = await build({
      stdin: {
        contents: `import { readPage } from './update-engine/server/host/page.ts'
readPage().then(files => console.log(JSON.stringify([...files].map(([path, { type, bytes }]) => [path, type, Buffer.from(bytes).toString()]))))`,
        resolveDir: ROOT,
      },
      bundle: true,
      write: false,
      platform: 'node',
      format: 'cjs',
      plugins: [pageInside(inputs)],
    })
    return outputFiles[0].text
  }
  const inputs = []
  const program = await bundle(inputs)
  t.equal(await bundle([]), program)
  for (const library of ['preact', 'uplot', '@tanstack/virtual-core'])
    t.ok(
      inputs.some(path => path.startsWith(`node_modules/${library}/`)),
      `${library} is named for its licence`,
    )
  await writeFile(join(folder, 'program.cjs'), program)
  const output = execFileSync(process.execPath, [join(folder, 'program.cjs')], { maxBuffer: 2 ** 24 })
  const expected = [...(await readPage())].map(([path, { type, bytes }]) => [
    path,
    type,
    Buffer.from(bytes).toString(),
  ])
  t.ok(expected.length >= 4 && expected.every(([, , text]) => text.length > 100))
  t.strictSame(JSON.parse(output.toString()), expected)
  const size = expected.reduce((sum, [, , text]) => sum + Buffer.byteLength(text), 0)
  t.ok(program.length < size, `${program.length} bytes for a page of ${size}`)
})
