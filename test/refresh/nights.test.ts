// The faults that could leave a half-made release behind or delete a needed one. year.test.ts has all.

import t from 'tap'
import { temporaryFolder } from '../cli/lib/folder.ts'
import { FAST, Year } from './year.ts'

t.test('28 nights with power cuts, a broken package and a machine that stays behind', async t => {
  const year = new Year(await temporaryFolder(t, FAST, 'orlop-year-'), 1)
  await year.live(28, ['power cuts', 'broken package', 'machine stuck'])
  t.strictSame([...year.broken], [], JSON.stringify(year.counts))
  t.ok(year.counts.cuts > 3 && year.counts.releases > 4)
})

t.test('releases that are lost from the disk give an alert, and fixes go on', async t => {
  const year = new Year(await temporaryFolder(t, FAST, 'orlop-year-'), 1)
  await year.live(19, ['release lost', 'folder lost'])
  t.strictSame([...year.broken], [])
  t.match(
    year.messages.map(({ text }) => text).join('\n'),
    /has lost release 2027.*has lost all its releases/s,
  )
})
