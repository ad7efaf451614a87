// Where the parts of a database are. A place is the key of a datum, and a path within it: `volume shop_db/18/docker`.

import { posix } from 'node:path'
import { isWithin } from '#lib/apps/archive/manifest.ts'
import type { DataMount } from '#lib/apps/head.ts'

/**
 * `placesOf` returns where an entry of a database's folder may really be, for each service that mounts that folder.
 * Only a container's view can tell: the entry may be a link to one of its paths, or be hidden by another mount.
 *
 * @param link the entry's target, if it is a symbolic link
 */
export function placesOf(
  mounts: readonly DataMount[],
  database: string,
  entry: string,
  link: string | undefined,
): string[] {
  const places = mounts
    .filter(({ key }) => isWithin(database, key))
    .flatMap(({ service, target, key }) => {
      const own = posix.join(target, database.slice(key.length), entry)
      const path = link === undefined ? own : posix.resolve(posix.dirname(own), link)
      const [mount] = mounts
        .filter(other => other.service === service && isWithin(path, posix.resolve('/', other.target)))
        .sort((a, b) => b.target.length - a.target.length)
      return mount ? mount.key + path.slice(posix.resolve('/', mount.target).length) : []
    })
  return [...new Set([...places, ...(link === undefined ? [`${database}/${entry}`] : [])])]
}

/** `splitPlace` returns the datum that has a place, and the names that lead from its top to there. */
export function splitPlace(
  keys: Iterable<string>,
  place: string,
): { key: string; names: string[] } | undefined {
  const key = [...keys].find(one => isWithin(place, one))
  return key === undefined ? undefined : { key, names: place.slice(key.length).split('/').slice(1) }
}
