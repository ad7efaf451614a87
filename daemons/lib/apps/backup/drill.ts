// The backups and data that `recover --trial` leaves behind: docs/protocols/apps-backup.md, "A drill".

import type { Head } from '../head.ts'
import { nameOf, newestFirst } from './points.ts'
import type { RecordSource } from './records.ts'
import type { Settings } from './settings.ts'
import type { Point } from './shapes.ts'

/** `isOfDrill` tells whether a backup on a machine was made before its cluster took the off-site place over. */
export function isOfDrill(settings: Settings | undefined, app: string, point: Point): boolean {
  const { drill = {} } = settings ?? {}
  return Object.hasOwn(drill, app) && newestFirst(point, { ...point, ...drill[app] }) >= 0
}

/** `hasDrilled` tells whether machines may have backups of an app that only share their names with those off-site. */
export function hasDrilled(settings: Settings | undefined, app: string): boolean {
  return settings?.isTrial === true || Object.hasOwn(settings?.drill ?? {}, app)
}

/** `endsOfDrill` returns the last backup that was begun of each app. */
export function endsOfDrill(records: RecordSource): NonNullable<Settings['drill']> {
  return Object.fromEntries(
    records.apps().map(app => {
      const { generation, number = 0 } = records.get(`home.${app}`)!
      return [app, { generation, number }]
    }),
  )
}

/**
 * `isStale` tells whether an app of a drill lacks data that the real cluster has written. A drill of an older release
 * has not noted what it read, and so is stale.
 *
 * @param newest the newest backup off-site; undefined accepts the one that was read
 */
export function isStale(
  { read = {} }: NonNullable<Settings['recovery']>,
  app: string,
  { transferredIn = -1 }: Head,
  newest: Point | undefined,
): boolean {
  if (!Object.hasOwn(read, app)) return true
  const { point, generation } = read[app]!
  return transferredIn < generation || (newest !== undefined && nameOf(newest) !== point)
}
