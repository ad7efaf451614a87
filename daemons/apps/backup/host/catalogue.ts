import { hasDrilled } from '#lib/apps/backup/drill.ts'
import {
  distinct,
  findPoint,
  nameOf,
  newestFirst,
  type Stored,
  shortName,
  timeText,
} from '#lib/apps/backup/points.ts'
import { UserError } from '#lib/errors.ts'
import type { Repository } from '../restic/host/repository.ts'
import type { Context } from './context.ts'
import type { Places, Site } from './places.ts'
import { reasonOf } from './work.ts'

export const OFFSITE = 'off-site'

/** `Found` is a whole backup, in the nearest of the places that have it sound. It `isDamaged` if there is none. */
export interface Found extends Stored {
  repository: Repository
  places: string[]
  /** Those of them where it is damaged. */
  damaged?: string[]
}

export interface Source {
  name: string
  repository: Repository
}

export interface Catalogue {
  /** Newest first. */
  points: Found[]
  /** A line for each place that could not be read. */
  notes: string[]
}

/**
 * `catalogueOf` lists an app's backups: on this machine, on the others, and off-site.
 *
 * @param wanted the full name of a backup; the search ends at the first place that has it sound
 */
export async function catalogueOf(
  context: Context,
  places: Places,
  app: string,
  sites: readonly Site[],
  wanted?: string,
): Promise<Catalogue> {
  const { records } = context
  const { on, isDirect } = records.get(`home.${app}`) ?? {}
  const isAway =
    on !== undefined && !isDirect && !sites.some(({ id, state }) => id === on.id && state === 'ready')
  const [found, notes] = [
    new Map<string, Found>(),
    isAway ? [`its backup machine ${on.name} is unreachable`] : [],
  ]
  const isDrilled = hasDrilled(records.get('settings'), app)
  for (const { name, repository } of await sourcesOf(context, places, app, sites)) {
    if (wanted !== undefined && found.has(wanted) && !found.get(wanted)!.isDamaged && !isDrilled) break
    const onIgnored = (): void => void (notes.includes(unreadableAt(name)) || notes.push(unreadableAt(name)))
    const points = await repository
      .wholePoints(onIgnored)
      .catch(error => void notes.push(reasonOf(error, context)))
    for (const point of distinct(points ?? [])) {
      const known = found.get(nameOf(point))
      // The real cluster may have given its backup the name of one of a drill. Then the real one is meant.
      const nearer = isDrilled && known?.tree !== point.tree ? undefined : known
      const damaged = [...(nearer?.damaged ?? []), ...(point.isDamaged ? [name] : [])]
      found.set(nameOf(point), {
        ...(nearer !== undefined && (!nearer.isDamaged || point.isDamaged)
          ? nearer
          : { ...point, repository }),
        places: [...(nearer?.places ?? []), name],
        ...(damaged.length > 0 && { damaged }),
      })
    }
  }
  return { points: [...found.values()].sort(newestFirst), notes }
}

/** `sourcesOf` returns the places that may have backups of an app, the nearest first. */
export async function sourcesOf(
  { machine, records }: Context,
  places: Places,
  app: string,
  sites: readonly Site[],
): Promise<Source[]> {
  const { offsite } = records.get('settings') ?? {}
  const holders = sites.filter(({ state, repositories }) => state === 'ready' && repositories.includes(app))
  return [
    ...holders.flatMap(({ id, name }) => (id === machine.id ? [{ name, repository: places.own(app) }] : [])),
    ...holders.flatMap(site =>
      site.id === machine.id ? [] : [{ name: site.name, repository: places.on(site, app) }],
    ),
    ...(offsite ? [{ name: OFFSITE, repository: await places.offsite(offsite, app) }] : []),
  ]
}

/** `unreadableAt` is the note about a place with a snapshot that cannot be listed. */
export function unreadableAt(place: string): string {
  return `a backup at ${place} is too damaged to be listed, and may be newer than those that are`
}

/** `olderThan` offers the next older backup that is not known to be damaged, if there is one. */
export function olderThan({ points }: { points: readonly Stored[] }, app: string, point: Stored): string[] {
  const older = points.find(one => newestFirst(one, point) > 0 && !one.isDamaged)
  if (older === undefined) return []
  return [
    `fleetctl restore ${app} ${shortName(older, points)} restores the backup of ${timeText(older.at, Date.now())}`,
  ]
}

/** `pointIn` takes a backup's name, or `''` for the newest. @throws UserError */
export function pointIn({ points, notes }: Catalogue, app: string, word: string): Found {
  const point = findPoint(points, word)
  if (point !== undefined) return point
  const lack = `${app} has no backup${word && ` ${JSON.stringify(word)}`}`
  throw new UserError(
    notes.length > 0 ? `${lack} within reach: ${notes.join('; ')}` : lack,
    `fleetctl backups ${app} lists them`,
  )
}
