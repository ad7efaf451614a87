import { outermost } from '#lib/apps/archive/manifest.ts'
import { uncovered } from '#lib/apps/backup/plan.ts'
import { keyOf } from '#lib/apps/revision.ts'
import { overlaps } from '#lib/apps/translate/paths.ts'
import { isAppPath } from '#lib/apps/translate/system.ts'
import { UserError } from '#lib/errors.ts'
import type { AppData } from '../../data/host/data.ts'
import { mountPointOf } from '../../data/host/disk.ts'
import type { Job } from './jobs.ts'

export interface Contents {
  /** By key, where each datum lies, and the mount point of its file system. */
  paths: Map<string, string>
  disks: Record<string, string>
  /** It has all data that exists on the home. */
  isComplete: boolean
  notes: string[]
}

/**
 * `contentsOf` returns the data of a backup. Missing data fails it, unless no service mounts that any more.
 *
 * @param skip is undefined for a move, which leaves nothing out
 */
export async function contentsOf(
  data: AppData,
  { name, head, revision }: Job,
  skip: readonly string[] | undefined,
): Promise<Contents> {
  const notes = uncovered(revision).map(key => `${key} is not covered, because it is not data on the home`)
  const contents: Contents = { paths: new Map(), disks: {}, isComplete: true, notes }
  const leaveOut = (key: string, why: string): void => {
    if (skip === undefined)
      throw new UserError(`${key} cannot move, because ${why}`, 'copy it by a container')
    notes.push(`${key} is not covered, because ${why}`)
    contents.isComplete = false
  }
  for (const key of outermost(head.made)) {
    if (skip?.includes(key)) {
      leaveOut(key, 'it is skipped')
      continue
    }
    const failure = await data.checkData(name, head, [key]).catch((error: Error) => error)
    if (failure && revision.data.some(datum => overlaps(keyOf(datum), key))) throw failure
    if (failure) continue
    const path = await data.pathOf(key)
    if (path === undefined) leaveOut(key, 'it is stored on a device that only Docker mounts')
    else {
      contents.paths.set(key, path)
      contents.disks[key] = await mountPointOf(path)
    }
  }
  return contents
}

/** `sharedPaths` returns a manifest's `shared`. Another app's damaged ledger must not cost this one its backup. */
export function sharedPaths(
  { neighbours }: AppData,
  app: string,
  keys: readonly string[],
): Promise<string[]> {
  return neighbours.sharedOf(app, keys.filter(isAppPath)).catch(() => [])
}
