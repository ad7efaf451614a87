import { cp, mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { bundlePrograms } from './binary.ts'

const repository = join(import.meta.dirname, '../../..')
const programs = new Map([
  ['first', 'daemons/first.ts'],
  ['last', 'daemons/last.ts'],
])
const BLOCK = 512

t.test('a changed line leaves all other modules where they are', async t => {
  const root = t.testdir()
  await cp(join(repository, 'daemons/lib'), join(root, 'daemons/lib'), { recursive: true })
  await writeFile(join(root, 'package.json'), '{"type":"module","imports":{"#lib/*":"./daemons/lib/*"}}')
  await mkdir(join(root, 'update-engine'))
  const last =
    "import { UserError } from '#lib/errors.ts'\nexport const main = () => { throw new UserError('é') }\n"
  await writeFile(join(root, 'daemons/last.ts'), last)
  const bundle = async (line: string) => {
    const text = `import { decodeText } from '#lib/text/decode.ts'\nexport const main = () => console.log(${line}, decodeText)\n`
    await writeFile(join(root, 'daemons/first.ts'), text)
    return Buffer.from(await bundlePrograms(root, programs))
  }
  const [before, after] = [await bundle("'a'"), await bundle("'a longer one, and', Math.max(1, 2), 'a call'")]
  t.equal(after.length, before.length)
  const changed = []
  for (let at = 0; at < after.length; at += BLOCK)
    if (!after.subarray(at, at + BLOCK).equals(before.subarray(at, at + BLOCK))) changed.push(at)
  t.equal(changed.length, 1)
  t.match(before.toString(), /first/)
})
