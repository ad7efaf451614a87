import { existsSync } from 'node:fs'
import { mkdir, open, readdir, rename, rm } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { syncDirectory } from '#lib/host/durable.ts'

/**
 * `writeOutput` creates a large file atomically: `make` writes to a temporary path beside it, which is renamed once the
 * file is complete and synced. The next run removes the leftovers of a killed run.
 */
export async function writeOutput(path: string, make: (partial: string) => Promise<void>): Promise<void> {
  const folder = dirname(path)
  await mkdir(folder, { recursive: true })
  const prefix = `.${basename(path)}.partial-`
  await sweep(folder, prefix)
  const partial = join(folder, `${prefix}${process.pid}`)
  try {
    await make(partial)
    const file = await open(partial, 'r')
    try {
      await file.sync()
    } finally {
      await file.close()
    }
    await rename(partial, path)
  } finally {
    await rm(partial, { force: true })
  }
  await syncDirectory(folder)
}

async function sweep(folder: string, prefix: string): Promise<void> {
  for (const name of await readdir(folder)) {
    if (!name.startsWith(prefix)) continue
    const pid = Number(name.slice(prefix.length))
    if (pid !== process.pid && existsSync(`/proc/${pid}`)) continue
    await rm(join(folder, name), { force: true })
  }
}
