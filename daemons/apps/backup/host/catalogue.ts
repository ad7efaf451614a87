import { findPoint, nameOf, newestFirst, type Stored } from '#lib/apps/backup/points.ts'
import { UserError } from '#lib/errors.ts'
import type { Repository } from '../restic/host/repository.ts'
import type { Context } from './context.ts'
import type { Places, Site } from './places.ts'
import { reasonOf } from './work.ts'

export const OFFSITE = 'off-site'

/** `Found` is a whole point, in the nearest of the places that have it. */
export interface Found extends Stored {
  repository: Repository
  places: string[]
}

export interface Catalogue {
  /** Newest first. */
  points: Found[]
  /** A line for each place that could not be read. */
  notes: string[]
}

/**
 * `catalogueOf` lists an app's points: on this machine, on the others, and off-site.
 *
 * @param wanted the full name of a point; the search ends at the first place that has it
 */
export async function catalogueOf(
  context: Context,
  places: Places,
  app: string,
  sites: readonly Site[],
  wanted?: string,
): Promise<Catalogue> {
  const { machine, records } = context
  const { offsite } = records.get('settings') ?? {}
  const holders = sites.filter(({ state, repositories }) => state === 'ready' && repositories.includes(app))
  const sources = [
    ...holders.flatMap(({ id, name }) => (id === machine.id ? [{ name, repository: places.own(app) }] : [])),
    ...holders.flatMap(site =>
      site.id === machine.id ? [] : [{ name: site.name, repository: places.on(site, app) }],
    ),
    ...(offsite ? [{ name: OFFSITE, repository: await places.offsite(offsite, app) }] : []),
  ]
  const { on, isDirect } = records.get(`home.${app}`) ?? {}
  const isAway =
    on !== undefined && !isDirect && !sites.some(({ id, state }) => id === on.id && state === 'ready')
  const [found, notes] = [
    new Map<string, Found>(),
    isAway ? [`its backup machine ${on.name} is unreachable`] : [],
  ]
  for (const { name, repository } of sources) {
    if (wanted !== undefined && found.has(wanted)) break
    const points = await repository.wholePoints().catch(error => void notes.push(reasonOf(error, context)))
    for (const point of points ?? []) {
      if (!found.has(nameOf(point))) found.set(nameOf(point), { ...point, repository, places: [] })
      found.get(nameOf(point))!.places.push(name)
    }
  }
  return { points: [...found.values()].sort(newestFirst), notes }
}

/** `pointIn` takes a point's name, or `''` for the newest. @throws UserError */
export function pointIn({ points, notes }: Catalogue, app: string, word: string): Found {
  const point = findPoint(points, word)
  if (point !== undefined) return point
  const lack = `${app} has no point${word && ` ${JSON.stringify(word)}`}`
  throw new UserError(
    notes.length > 0 ? `${lack} within reach: ${notes.join('; ')}` : lack,
    `fleetctl backups ${app} lists them`,
  )
}
