import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { STATE_LOST, type Target } from '../machine.ts'
import { Marks } from './marks.ts'

t.test('a wipe acts once under any name, and never without its record', async t => {
  const root = await mkdtemp(join(tmpdir(), 'orlop-marks-'))
  t.teardown(() => rm(root, { recursive: true }))
  const open = () => Marks.open({ root } as Target)
  const first = await open()
  await first.add('table', ['/dev/vdb', 'serial', null])
  t.equal(first.whySpared('table', ['/dev/vdc', 'serial']), undefined, 'a second disk of the same enclosure')
  const later = await open()
  t.equal(later.whySpared('table', ['/dev/vdc', 'serial']), 'it was already wiped once')
  t.equal(later.whySpared('table', ['/dev/vdc', null]), undefined)
  t.equal(later.whySpared('volume', ['/dev/vdb']), undefined)
  const record = join(root, 'var/lib/orlop/wiped/volumes.json')
  await rm(record)
  await (await open()).add('table', ['/dev/vdd'])
  t.match((await open()).whySpared('table', ['/dev/vdb']), /is lost/, 'a lost record is not begun again')
  await writeFile(record, '{"version":1,"mar')
  await (await open()).add('table', ['/dev/vdd'])
  t.match(
    (await open()).whySpared('table', ['/dev/vde']),
    /cannot be read$/,
    'a damaged record is not replaced',
  )
  await mkdir(join(root, STATE_LOST), { recursive: true })
  t.match((await open()).whySpared('table', ['/dev/vde']), /^STATE is lost/)
})
