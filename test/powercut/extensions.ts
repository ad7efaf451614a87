import { mkdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Tools } from '../../build/tools/host/tools.ts'
import { faultOf } from '../../update-engine/extensions/host/open.ts'
import { EXTENSIONS, ExtensionStore } from '../../update-engine/extensions/host/store.ts'
import { repairState } from './examine.ts'
import { type LoggedEntry, readEntry, type WriteLog } from './replay.ts'

/** `Found` describes the extensions that a machine finds at its next start. */
export interface Found {
  /** `names` lists the extensions in the set. */
  names: string[]
  problems: string[]
}

/**
 * Looks at the extensions on a STATE as a cut has left it, after the repair that the initrd makes.
 *
 * @param state the file system, which is changed by the repair
 */
export async function examineExtensions(state: string, tools: Tools): Promise<Found> {
  const problems = await repairState(state, tools)
  const folder = `${state}.files`
  await mkdir(folder)
  try {
    await tools.run('debugfs', ['-R', `rdump /${EXTENSIONS} ${folder}`, state])
    const store = new ExtensionStore(join(folder, 'extensions'))
    const set = [...(await store.read()).systems.values()].at(-1) ?? []
    for (const extension of set) {
      const fault = await faultOf(store.pathOf(extension), extension)
      if (fault !== undefined) problems.push(`${extension.name}: ${fault}`)
    }
    return { names: set.map(({ name }) => name).toSorted(), problems }
  } finally {
    await rm(folder, { recursive: true })
  }
}

/** `loseExtension` returns the log without the write that begins with `head`, as if the disk had lost it. */
export async function loseExtension(log: WriteLog, begin: number, head: Buffer): Promise<LoggedEntry[]> {
  for (let index = begin; index < log.entries.length; index++)
    if ((await readEntry(log, index, head.length)).equals(head)) return log.entries.toSpliced(index, 1)
  throw new Error('the log does not show the extension being written')
}
