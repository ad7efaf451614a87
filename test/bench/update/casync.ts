import { mkdir, readdir, rm, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Tools } from '../../../build/tools/host/tools.ts'

const CHUNK_KIB = [16, 32, 64]

/** Counts what casync fetches with the old image as its seed: its best of three sizes of chunks. */
export async function casyncBytes(
  before: Uint8Array,
  after: Uint8Array,
  work: string,
  originals: Tools,
): Promise<number> {
  const folder = join(work, 'casync')
  const costs: number[] = []
  for (const kib of CHUNK_KIB) {
    await mkdir(folder)
    const sizes = [kib / 4, kib, kib * 4].map(size => size * 1024).join(':')
    for (const [name, bytes] of Object.entries({ old: before, new: after })) {
      const path = join(folder, name)
      await writeFile(`${path}.img`, bytes)
      const words = [`--chunk-size=${sizes}`, `--store=${path}.castr`, `${path}.caibx`, `${path}.img`]
      await originals.run('casync', ['make', ...words])
    }
    const known = new Set((await chunksOf(`${folder}/old.castr`)).map(({ name }) => name))
    const missing = (await chunksOf(`${folder}/new.castr`)).filter(({ name }) => !known.has(name))
    const index = (await stat(`${folder}/new.caibx`)).size
    costs.push(missing.reduce((sum, { size }) => sum + size, index))
    await rm(folder, { recursive: true })
  }
  return Math.min(...costs)
}

async function chunksOf(store: string): Promise<{ name: string; size: number }[]> {
  const entries = await readdir(store, { recursive: true, withFileTypes: true })
  return await Promise.all(
    entries
      .filter(entry => entry.isFile())
      .map(async ({ name, parentPath }) => ({ name, size: (await stat(join(parentPath, name))).size })),
  )
}
