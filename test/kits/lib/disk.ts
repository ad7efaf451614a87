import { createHash } from 'node:crypto'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Test } from 'tap'
import { silent } from '#lib/progress.ts'
import { findMirrors } from '../../../build/deb/host/apt.ts'
import { composeDisk, type SlotContent } from '../../../build/disk/host/disk.ts'
import type { Kit } from '../../../build/formats/host/formats.ts'
import type { BuildContext } from '../../../build/host/parts.ts'
import { type KitParts, makeKits } from '../../../build/kits/host/kits.ts'
import { openLaboratory, ROOT } from '../../vm/lib/image.ts'

const MIB = 1 << 20
const SIZES = { esp: 40 * MIB, slot: 8 * MIB, oem: 16 * MIB, state: 128 * MIB }
const TIME = 1_700_000_000

/** Makes kits of a disk, and gives their files. */
export type MakeKit = (kit: Kit, more?: Partial<KitParts>) => Promise<string[]>

/**
 * A disk with the partitions of an image and next to nothing in them, in a folder that goes with the test: what is made out of
 * it is made in seconds.
 */
export async function smallDisk(
  t: Test,
): Promise<{ raw: string; out: string; make: MakeKit; parts: KitParts; context: BuildContext }> {
  const out = await mkdtemp(join(tmpdir(), 'orlop-kits-'))
  t.teardown(() => rm(out, { recursive: true, force: true }))
  const { tools, cache } = await openLaboratory()
  const context = { tools, cache, mirrors: findMirrors, progress: silent, signal: undefined }
  const slot = await smallSlot(out)
  const raw = join(out, 'orlop-1.2.3.raw')
  const bytes = (text: string) => ({ kind: 'bytes' as const, bytes: Buffer.from(text) })
  await composeDisk(
    { out: raw, sizes: SIZES, slots: { a: slot }, grubConfig: bytes('# none\n'), words: [], time: TIME },
    context,
  )
  const parts = { root: ROOT, out, name: 'orlop-1.2.3', key: 'one', raw, slot, time: TIME, boxUrl: undefined }
  return {
    raw,
    out,
    parts,
    context,
    make: async (kit, more) => (await makeKits([kit], { ...parts, ...more }, context))[kit]!,
  }
}

async function smallSlot(folder: string): Promise<SlotContent> {
  const path = join(folder, 'root.img')
  const content = Buffer.alloc(3 * 4096, 'root')
  await writeFile(path, content)
  const sha256 = createHash('sha256').update(content).digest('hex')
  const verity = { rootHash: 'ab'.repeat(32), salt: 'cd'.repeat(32), dataBlocks: 2 }
  const bytes = (text: string) => ({ kind: 'bytes' as const, bytes: Buffer.from(text) })
  return {
    version: '1.2.3',
    root: { path, size: content.length, sha256, dataSize: 2 * 4096, verity },
    vmlinuz: bytes('kernel'),
    initrd: bytes('initrd'),
  }
}
