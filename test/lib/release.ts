import { createHash } from 'node:crypto'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { SlotParts } from '../../build/release/host/write.ts'
import { VerityHasher } from '../../update-engine/slots/verity.ts'

/** Block `number` of made-up images: 128 times 32 bytes, each the hash of the one before. */
export function madeUpBlock(number: number): Buffer {
  const parts: Buffer[] = []
  let part = createHash('sha256').update(`orlop block ${number}`).digest()
  for (let index = 0; index < 128; index++) {
    parts.push(part)
    part = createHash('sha256').update(part).digest()
  }
  return Buffer.concat(parts)
}

/** `madeUpSlot` makes a small fake build output for a release: a root of such blocks, and two boot files. */
export async function madeUpSlot(
  folder: string,
  { version, blocks, kernel = 'kernel' }: { version: string; blocks: readonly number[]; kernel?: string },
): Promise<SlotParts> {
  await mkdir(folder, { recursive: true })
  const data = Buffer.concat(blocks.map(madeUpBlock))
  const salt = '00'.repeat(32)
  const hasher = new VerityHasher(salt)
  hasher.update(data)
  const { tree, rootHash, dataBlocks } = hasher.finish()
  const path = join(folder, `root-${version}.img`)
  await writeFile(path, Buffer.concat([data, tree]))
  return {
    version,
    root: { path, dataSize: data.length, verity: { rootHash, salt, dataBlocks } },
    vmlinuz: { kind: 'bytes', bytes: Buffer.from(kernel) },
    initrd: { kind: 'bytes', bytes: Buffer.from('initrd') },
    words: ['console=tty0', 'panic=5'],
  }
}
