// An OVA, opened as an importer opens it.

import { readFile, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { sha256File } from '../../build/host/image.ts'
import { FILE_TIMEOUT_MS } from '../vm/lib/guest.ts'
import { openArchive } from './lib/archive.ts'
import { smallDisk } from './lib/disk.ts'
import { differsFromStream } from './lib/stream.ts'

t.setTimeout(FILE_TIMEOUT_MS)

t.test('a description, then the disk it describes, the same bytes twice', async t => {
  const { raw, make } = await smallDisk(t)
  const [ova = ''] = await make('ova')
  const { headers, folder } = await openArchive(t, ova)
  t.match(headers, [{ name: 'orlop-1.2.3.ovf' }, { name: 'orlop-1.2.3-disk001.vmdk' }])
  t.equal(headers.length, 2)
  for (const { uid, gid, uname, gname, mtime } of headers)
    t.match(
      { uid, gid, uname, gname, mtime },
      { uid: 0, gid: 0, uname: '', gname: '', mtime: new Date(17e11) },
    )
  const disk = join(folder, 'orlop-1.2.3-disk001.vmdk')
  const ovf = await readFile(join(folder, 'orlop-1.2.3.ovf'), 'utf8')
  t.match(ovf, `ovf:size="${(await stat(disk)).size}"`)
  t.match(ovf, `ovf:capacity="${16 * 1024 ** 3}"`, 'room for containers')
  t.equal(await differsFromStream(raw, disk), undefined)

  const [first, { mtimeMs }] = [await sha256File(ova), await stat(ova)]
  await make('ova')
  t.equal((await stat(ova)).mtimeMs, mtimeMs, 'it is there already')
  await rm(ova)
  await make('ova')
  t.equal(await sha256File(ova), first)
})
