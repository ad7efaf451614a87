// Node needs libatomic, which most servers lack, and so do machines of 9600a615. The builder brings Debian's along.

import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Arch } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import type { Progress } from '#lib/progress.ts'
import { Cache } from '../../cache/host/cache.ts'
import { openDeb, walkTar } from '../../deb/host/archive.ts'
import { fetchPackages } from '../../deb/host/fetch.ts'
import { readLock } from '../../deb/host/repository.ts'
import { supplyOf } from '../../deb/host/supply.ts'
import { STARTER } from '../scripts/builder.ts'

interface Context {
  root: string
  progress: Progress
  signal?: AbortSignal | undefined
}

/** `writeStarter` fills a folder with `STARTER` and its library. */
export async function writeStarter(folder: string, context: Context, arch: Arch): Promise<void> {
  await mkdir(join(folder, 'bin'), { recursive: true })
  await writeFile(join(folder, 'bin/node'), STARTER, { mode: 0o755 })
  try {
    await writeFile(join(folder, 'libatomic.so.1'), await libatomicOf(context, arch))
  } catch (error) {
    // The mirror may be one that only the servers reach, and they may have the library.
    if (!(error instanceof UserError)) throw error
    context.progress.note(`The builder goes without libatomic1, so its server needs that: ${error.message}`)
  }
}

async function libatomicOf(context: Context, arch: Arch): Promise<Buffer> {
  const lock = await readLock(context.root, { arch, maySubstitute: true })
  const packages = lock.packages.filter(({ name }) => name === 'libatomic1')
  const mirrors = supplyOf(context.root, context)(lock)
  const debs = await fetchPackages(packages, { ...context, cache: await Cache.open(), mirrors })
  let library: Buffer | undefined
  for (const deb of debs.values())
    await walkTar(deb, (await openDeb(deb)).data, ({ name, type }, content) => {
      if (type === 'file' && name.includes('/libatomic.so.1')) library = content
    })
  if (library === undefined) throw new UserError('the locked packages do not have it')
  return library
}
