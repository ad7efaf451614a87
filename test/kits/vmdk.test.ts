// A VMDK as VirtualBox reads it when it imports an appliance: as a stream, never back.

import { createCipheriv } from 'node:crypto'
import { open, truncate, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { convert } from '../../build/formats/host/formats.ts'
import { FILE_TIMEOUT_MS } from '../vm/lib/guest.ts'
import { openLaboratory } from '../vm/lib/image.ts'
import { differsFromStream } from './lib/stream.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const MIB = 1 << 20
const SECTOR = 512
const GRAIN = 1 << 16

/** `noise` cannot be compressed: behind such a grain qemu-img leaves no zeros that could pass for an end. */
const noise = createCipheriv('aes-128-ctr', Buffer.alloc(16), Buffer.alloc(16)).update(Buffer.alloc(GRAIN))

t.test('a disk with holes that ends in zeros is read to its last sector', async t => {
  const folder = t.testdir()
  const [raw, vmdk] = [join(folder, 'disk.raw'), join(folder, 'disk.vmdk')]
  await writeFile(raw, '')
  await truncate(raw, 70 * MIB + SECTOR)
  const disk = await open(raw, 'r+')
  for (const at of [0, 3 * MIB, 40 * MIB + 100]) await disk.write(Buffer.from(`data at ${at}`), 0, null, at)
  await disk.write(noise, 0, GRAIN, 60 * MIB)
  await disk.close()
  const { tools } = await openLaboratory()
  await convert(raw, 'vmdk', vmdk, { tools })
  t.equal(await differsFromStream(raw, vmdk), undefined)

  // Without the marker of its end the stream goes on behind the file.
  const file = await open(vmdk, 'r+')
  const { size } = await file.stat()
  await file.truncate(size - SECTOR)
  await file.close()
  await t.rejects(differsFromStream(raw, vmdk), /the file ends/)
})
