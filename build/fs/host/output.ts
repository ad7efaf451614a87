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
    await using file = await open(partial, 'r')
    await file.sync()
    await rename(partial, path)
  } finally {
    await rm(partial, { force: true })
  }
  await syncDirectory(folder)
}

/**
 * Provides a private folder beside `path` while `use` runs, for work that must stay out of shared folders. The next run
 * removes that of a killed run.
 */
export async function withFolderBeside<T>(path: string, use: (folder: string) => Promise<T>): Promise<T> {
  const prefix = '.orlop-work-'
  await sweep(dirname(path), prefix)
  const folder = join(dirname(path), `${prefix}${process.pid}`)
  await mkdir(folder, { mode: 0o700 })
  try {
    return await use(folder)
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

/** Removes the entries `PREFIX` + process id that killed runs have left in a folder. */
export async function sweep(folder: string, prefix: string): Promise<void> {
  for (const name of await readdir(folder)) {
    if (!name.startsWith(prefix) || !/^\d+$/.test(name.slice(prefix.length))) continue
    const pid = Number(name.slice(prefix.length))
    if (pid !== process.pid && existsSync(`/proc/${pid}`)) continue
    await rm(join(folder, name), { recursive: true, force: true })
  }
}
