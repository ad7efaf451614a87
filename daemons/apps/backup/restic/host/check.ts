// Looks for damage in a repository, and changes nothing.

import { createHash } from 'node:crypto'
import { pipeline } from 'node:stream/promises'
import { nameOf, type Stored } from '#lib/apps/backup/points.ts'
import { REPAIRED_PACKS_MAX } from '#lib/apps/backup/removal.ts'
import { UserError } from '#lib/errors.ts'
import { snapshotsIn } from '../damage.ts'
import { hasStatus } from '../output.ts'
import type { Repository } from './repository.ts'

/** A whole repository is read once in so many days. */
const CHECK_DAYS = 28

/** Which packs are read: those of a day, or all. */
export type Scope = number | 'all'

export type Finding =
  | { kind: 'sound' }
  /** The place returns other bytes at each read. What it has stored may be sound. */
  | { kind: 'unsteady' }
  /** `packs` have wrong bytes. Without any, files are missing or the index is damaged. */
  | { kind: 'damaged'; packs: string[]; isIndex: boolean }

/** `inspect` believes only what it has seen twice. The caller keeps pruning away. @throws UserError */
export async function inspect(repository: Repository, scope: Scope): Promise<Finding> {
  const reading =
    scope === 'all' ? '--read-data' : `--read-data-subset=${(scope % CHECK_DAYS) + 1}/${CHECK_DAYS}`
  // A lock would keep new backups out for the whole read.
  const read = async () => (await repository.run(['check', reading, '--no-lock'], { accepted: [1] })).at(-1)
  if ((await read())?.num_errors === 0) return { kind: 'sound' }
  // A place that cannot be opened also ends the check with 1, and counts an error. This throws then.
  await repository.points()
  // Without a lock, a backup that is being tagged looks like damage.
  const summary = await read()
  if (summary?.num_errors === 0) return { kind: 'sound' }
  const packs = (summary?.broken_packs ?? []) as string[]
  for (const pack of packs.slice(0, REPAIRED_PACKS_MAX)) {
    const hash = await hashOf(repository, pack)
    if (hash === pack || hash !== (await hashOf(repository, pack))) return { kind: 'unsteady' }
  }
  if (packs.length > 0) return { kind: 'damaged', packs, isIndex: false }
  const locked = (await repository.locking(['check'], { accepted: [1] })).at(-1)
  if (locked?.num_errors === 0)
    throw new UserError(`${repository.access.place} has failed to return some packs`)
  return { kind: 'damaged', packs, isIndex: locked?.suggest_repair_index === true }
}

/** `damagedIn` names the backups that lack data, or use a damaged pack. Of the latter, some may need none of its damage. */
export async function damagedIn(
  repository: Repository,
  points: readonly Stored[],
  finding: Finding,
): Promise<Set<string>> {
  if (finding.kind !== 'damaged') return new Set()
  const { packs } = finding
  const users = await usersOf(repository, packs)
  if (users === 'unknown') return new Set(points.map(nameOf))
  const ids = [...users, ...(await repository.losses()).keys()]
  return new Set(points.filter(({ id }) => ids.some(start => id.startsWith(start))).map(nameOf))
}

/** `checkAndRepair` only reports: it returns undefined for a sound repository, and else a line. `Healer` heals. */
export async function checkAndRepair(
  repository: Repository,
  day: number | 'all',
  _temporary?: string,
): Promise<string | undefined> {
  const { kind } = await inspect(repository, day)
  return kind === 'sound' ? undefined : `a check found damage at ${repository.access.place}. Check its disk`
}

/** restic cannot tell who uses a pack that has lost its end. */
async function usersOf(repository: Repository, packs: readonly string[]): Promise<string[] | 'unknown'> {
  if (packs.length === 0) return []
  if (packs.length > REPAIRED_PACKS_MAX) return 'unknown'
  return await repository
    .text(['find', '--no-lock', '--pack', ...packs])
    .then(snapshotsIn, error => (hasStatus(error, 1) ? 'unknown' : Promise.reject(error)))
}

/** A pack's name is the hash of its bytes. */
async function hashOf(repository: Repository, pack: string): Promise<string> {
  const hash = createHash('sha256')
  await repository.run(['cat', '--no-lock', 'pack', pack], {
    read: bytes => pipeline(bytes, hash, { end: false }),
  })
  return hash.digest('hex')
}
