import { readdirSync } from 'node:fs'
import t from 'tap'
import { removeRecovered } from './esp.ts'

t.test('a repair of the ESP deletes only the files of fsck.fat', async t => {
  const kept = { a: { 'FSCK0000.REC': '' }, 'fsck.rec': '', 'my-fsck0001.rec': '', 'fsck0001.rec.txt': '' }
  const folder = t.testdir({ ...kept, 'FSCK0000.REC': '', 'fsck0012.rec': '' })
  await removeRecovered({ folder })
  t.strictSame(
    readdirSync(folder, { recursive: true }).sort(),
    [...Object.keys(kept), 'a/FSCK0000.REC'].sort(),
  )
})
