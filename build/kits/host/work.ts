import { mkdir, open, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { copySparse } from '../../fs/host/sparse.ts'
import type { BuildContext } from '../../host/parts.ts'

/**
 * The disk size of an imported machine, which nobody enlarges by hand afterwards. STATE grows to fill it on first boot,
 * and only the used part takes space on the host.
 */
const DISK_BYTES = 16 * 1024 ** 3

/**
 * Provides a temporary folder in the cache while `use` runs. If this process is killed, the cache's next user removes
 * it.
 */
export async function withWorkFolder<T>(
  { cache }: Pick<BuildContext, 'cache'>,
  use: (folder: string) => Promise<T>,
): Promise<T> {
  const folder = cache.partialPath()
  await mkdir(folder)
  try {
    return await use(folder)
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

/**
 * Copies a raw image into a folder, as a sparse one that is as large as an imported machine needs. @returns its path
 */
export async function growDisk(raw: string, folder: string): Promise<string> {
  return await copyDisk(raw, folder, DISK_BYTES)
}

/** Copies a raw image into a folder, as a sparse one; by default of the same size. @returns its path */
export async function copyDisk(raw: string, folder: string, size?: number): Promise<string> {
  const path = join(folder, 'disk.raw')
  await using file = await open(path, 'wx')
  await copySparse(raw, file, 0)
  await file.truncate(size ?? (await stat(raw)).size)

  return path
}
