import { join } from 'node:path'
import t from 'tap'
import { readText } from './text.ts'

t.test('reads files as people save them, up to a limit', async t => {
  const long = 'ä'.repeat(100_000)
  const folder = t.testdir({ wide: Buffer.from('\ufeffa\r\nb\r\n', 'utf16le'), long })
  t.equal(await readText(join(folder, 'wide')), 'a\nb\n')
  t.equal(await readText(join(folder, 'long'), { bytesMax: 200_000 }), long)
  await t.rejects(readText(join(folder, 'long'), { bytesMax: 199_999, place: 'x' }), {
    message: 'x is larger than the limit of 199999 bytes',
  })
  await t.rejects(readText('/dev/zero'), /larger than the limit/)
  await t.rejects(readText(folder), { message: `${folder} is a directory` })
  await t.rejects(readText(join(folder, 'none')), { code: 'ENOENT' })
})
