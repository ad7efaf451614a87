import { mkdtemp, rm } from 'node:fs/promises'
import { nameOf } from '#lib/apps/backup/points.ts'
import type { Repository } from './repository.ts'

/** A whole repository is read once in so many days. */
const CHECK_DAYS = 28

/**
 * `checkAndRepair` reads the packs of a day, or all. It returns undefined if they are sound. Otherwise it removes what
 * is damaged, so that the next point stores it again, and returns the reason for the trouble.
 *
 * @param temporary an existing folder; restic leaves copies of the damaged packs where it runs
 */
export async function checkAndRepair(
  repository: Repository,
  day: number | 'all',
  temporary: string,
): Promise<string | undefined> {
  const args = [
    'check',
    day === 'all' ? '--read-data' : `--read-data-subset=${(day % CHECK_DAYS) + 1}/${CHECK_DAYS}`,
  ]
  // Without a lock, a point that is being tagged may look like damage.
  if (await repository.run([...args, '--no-lock']).then(Boolean, () => false)) return undefined
  const summary = (await repository.locking(args, { accepted: [1] })).at(-1)
  // A place that cannot be opened also ends the check with 1, and counts an error.
  const before = (await repository.points()).filter(({ isWhole }) => isWhole).length
  if (summary?.num_errors === 0) return undefined
  const packs = (summary?.broken_packs ?? []) as string[]
  const cwd = await mkdtemp(`${temporary}/repair-`)
  try {
    if (packs.length > 0) await repository.locking(['repair', 'packs', ...packs], { cwd })
    await repository.locking(['repair', 'index'])
    // With --forget, a snapshot that has lost content would keep its tags, and pass for whole.
    await repository.locking(['repair', 'snapshots'])
  } finally {
    await rm(cwd, { recursive: true, force: true })
  }
  const points = await repository.points()
  const damaged = new Set(points.filter(({ isRepaired }) => isRepaired).map(nameOf))
  await repository.forget(points.filter(point => damaged.has(nameOf(point))))
  return `a check found damage at ${repository.access.place}, which has cost ${damaged.size} of ${before} points there. Check its disk`
}
