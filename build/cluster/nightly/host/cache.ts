import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { replaceFile } from '#lib/host/durable.ts'
import { namesIn, readIfThere } from '#lib/host/files.ts'
import { runTool } from '#lib/host/run.ts'
import { DOWNLOADS } from '../../../cache/evict.ts'
import { Cache, defaultCacheFolder } from '../../../cache/host/cache.ts'
import { type PruneRequest, pruneCache } from '../../../cache/host/prune.ts'

/** One build leaves 1.8 GB, and the next one uses most of it again. */
const CACHE_BYTES_MAX = 2.5e9
/** It has the boot id of a run whose writes may not be on the disk. */
const UNSYNCED_FILE = 'unsynced'
const SYNC_MS_MAX = 600_000

/** `KeptDownloads` says which downloads a prune leaves alone. */
export type KeptDownloads = Pick<PruneRequest, 'keepsDownloads' | 'keptDownloads'>

/**
 * `withCache` keeps the builder's cache bounded and sound. The cache syncs its downloads but not the files in its folders,
 * so after a power cut an entry may have its name and not its content, and would go into a release unseen.
 */
export async function withCache<T>(
  use: (cache: Cache) => Promise<T>,
  kept?: () => Promise<KeptDownloads>,
): Promise<T> {
  const root = defaultCacheFolder()
  const mark = join(root, UNSYNCED_FILE)
  const bootId = await readFile('/proc/sys/kernel/random/boot_id', 'utf8')
  const before = (await readIfThere(mark))?.toString()
  const isLost = (name: string) =>
    name === 'partial' ||
    (before !== undefined && before !== bootId && ![DOWNLOADS, UNSYNCED_FILE].includes(name))
  for (const name of (await namesIn(root)).filter(isLost)) await rm(join(root, name), { recursive: true })
  const cache = await Cache.open(root)
  // On a full disk nothing else is written either, and the run must go on to say so.
  await replaceFile(mark, bootId).catch(() => undefined)
  try {
    return await use(cache)
  } finally {
    await pruneCache(cache, { bytesMax: CACHE_BYTES_MAX, holders: [], ...(await kept?.()) })
    await runTool('sync', ['--file-system', root], { timeoutMs: SYNC_MS_MAX })
    await rm(mark, { force: true })
  }
}
