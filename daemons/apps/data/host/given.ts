// The paths that a machine must have already, because a service would start wrongly on an empty folder.

import type { Home } from '#lib/apps/head.ts'
import { isOnlyRead, mountsOf } from '#lib/apps/mounted.ts'
import { dataFolder } from '#lib/apps/names.ts'
import type { Datum, Revision, Service } from '#lib/apps/revision.ts'
import { isWithin } from '#lib/apps/translate/paths.ts'
import { isAppPath } from '#lib/apps/translate/system.ts'
import { UserError } from '#lib/errors.ts'
import { isThere } from '#lib/host/files.ts'
import { holdsAnything } from './unpack.ts'

interface Place {
  root: string
  machine: Home
}

/** `requireReadPaths` rejects if new data that services only read is missing. It would stay empty if it were made. */
export async function requireReadPaths(
  revision: Revision,
  fresh: readonly Datum[],
  { root, machine }: Place,
): Promise<void> {
  const mounts = mountsOf(revision)
  for (const datum of fresh) {
    if (datum.kind !== 'folder' || isWithin(datum.path, dataFolder(revision.app))) continue
    if (isOnlyRead(mounts, datum.path) && !(await isThere(root + datum.path)))
      throw new UserError(
        `${datum.path} is missing on ${machine.name}, and no service writes it`,
        'create it, or mount its disk',
      )
  }
}

/**
 * `requireConfiguration` rejects if a service reads a path like /etc/ntfy that is not recorded as data, and this machine
 * lacks it. Docker would make an empty folder, and the program would start with its defaults.
 */
export async function requireConfiguration(service: Service, { root, machine }: Place): Promise<void> {
  if (service.kind === 'global') return
  for (const { key, kind, isWritable } of mountsOf({ services: [service] } as Revision)) {
    if (kind === 'data' || isWritable || !isWithin(key, '/etc') || !isAppPath(key)) continue
    if (!(await isThere(root + key)))
      throw new UserError(
        `${key} is missing on ${machine.name}, and ${service.name} reads it`,
        'create it there',
      )
  }
}

/** `withContent` returns those of some paths that are neither missing nor empty on this machine. */
export async function withContent(paths: readonly string[], { root }: Place): Promise<string[]> {
  const held = await Promise.all(paths.map(path => holdsAnything(root + path)))
  return paths.filter((_, at) => held[at])
}

/** `lackRefusals` returns a line for each of the `neededPaths` that has no content on this machine. */
export async function lackRefusals(paths: readonly string[], place: Place): Promise<string[]> {
  const held = await withContent(paths, place)
  return paths
    .filter(path => !held.includes(path))
    .map(
      path =>
        `${path} does not come with the data, and is missing or empty on ${place.machine.name}. Copy it there, or put any file into that folder to start without it`,
    )
}
