import { createHash } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import type { TreeEntry } from '../../rootfs/entry.ts'
import { type FirmwareNames, parseFirmwareNames } from '../firmware.ts'
import type { ModuleContext } from './modules.ts'

/** Arguments to one call of modinfo, so that no command line grows past what the kernel takes. */
const FILES_PER_CALL = 256

/**
 * Asks modules for the firmware that they name; the work is cached.
 *
 * @param modules as `selectModules` gives them
 */
export async function readFirmwareNames(
  modules: readonly TreeEntry[],
  { cache, tools, signal }: ModuleContext,
): Promise<FirmwareNames> {
  const files = modules.flatMap(entry =>
    entry.type === 'file' && entry.content.kind === 'blob' && /\.ko(\.\w+)?$/.test(entry.path)
      ? [entry.content]
      : [],
  )
  const key = createHash('sha256')
    .update(`firmware ${files.map(({ sha256 }) => sha256).join()}`)
    .digest('hex')
  const path = await cache.entry('kernel-index', key, async partial => {
    const texts: string[] = []
    for (let at = 0; at < files.length; at += FILES_PER_CALL) {
      const paths = files.slice(at, at + FILES_PER_CALL).map(file => file.path)
      texts.push((await tools.run('modinfo', paths, { signal })).stdout)
    }
    await writeFile(partial, JSON.stringify([...parseFirmwareNames(texts.join(''))]))
  })
  return new Map(JSON.parse(await readFile(path, 'utf8')))
}
