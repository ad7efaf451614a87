// The files by which a machine that runs from memory puts its system on a disk.

import { readFile } from 'node:fs/promises'
import t from 'tap'
import { decodePrimary } from '../../build/disk/gpt.ts'
import { sha256File } from '../../build/host/image.ts'
import { decodeInstallList } from '../../update-engine/install/pieces.ts'
import { unpackPieces } from '../../update-engine/install/unpack.ts'
import { FILE_TIMEOUT_MS } from '../vm/lib/guest.ts'
import { smallDisk } from './lib/disk.ts'

t.setTimeout(FILE_TIMEOUT_MS)

t.test('the pieces and the root make the image again, and the medium has them', async t => {
  const { raw, make } = await smallDisk(t)
  const [, , install = '', json = ''] = await make('pxe')
  const list = decodeInstallList(await readFile(json), json)
  const image = await readFile(raw)
  const fetched = unpackPieces(list, await readFile(install))
  const copy = Buffer.alloc(image.length)
  for (const [index, piece] of fetched) piece.copy(copy, index * (2 << 20))
  t.notOk(copy.equals(image), 'the root is not in it')
  image.copy(copy, list.root.offset, list.root.offset, list.root.offset + list.root.size)
  t.ok(copy.equals(image))

  const sums = await Promise.all([install, json].map(sha256File))
  await make('pxe', { key: 'two' })
  t.strictSame(await Promise.all([install, json].map(sha256File)), sums)

  // The medium has them too, and is the same twice.
  const [iso = ''] = await make('iso')
  const [medium, sum] = [await readFile(iso), await sha256File(iso)]
  t.ok(medium.includes(await readFile(install)))
  t.ok(medium.includes('Loading Orlop 1.2.3, 0 MB'), 'the menu names version and size')
  t.ok(decodePrimary(medium.subarray(512, 34 * 512), medium.length / 512).ok, 'a stick has partitions')
  await make('iso', { key: 'two' })
  t.equal(await sha256File(iso), sum)
})
