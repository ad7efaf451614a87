// Mounts are read from the requests to Docker, which the revisions of every release have.

import type { DataMount, Head } from './head.ts'
import { keyOf, type Revision, type Service } from './revision.ts'
import type { AppState } from './rollout/view.ts'
import { holdsState, isMachinePath, isWithin, overlaps } from './translate/paths.ts'
import { isAppPath, mayBeAdded } from './translate/system.ts'

export interface Mount extends DataMount {
  /** `unmanaged` lasts, but is not in `made`: a path of the system, a network volume, or a global service's data. */
  kind: 'data' | 'unmanaged' | 'other'
  isWritable: boolean
}

interface HostConfig {
  Mounts?: { Type: string; Source?: string; Target: string; ReadOnly?: boolean }[]
  Binds?: string[]
}

/** `mountsOf` returns the volumes and bind mounts of a revision. Sent files and tmpfs are left out. */
export function mountsOf(revision: Revision | undefined): Mount[] {
  return (revision?.services ?? []).flatMap(service => {
    const { Mounts = [], Binds = [] } = (service.container?.HostConfig ?? {}) as HostConfig
    const binds = Binds.map(text => {
      const [Source, Target = '', options = ''] = text.split(':')
      return { Type: 'bind', Source, Target, ReadOnly: options.split(',').includes('ro') }
    })
    return [...Mounts, ...binds].flatMap(({ Type, Source, Target: target, ReadOnly }) => {
      if (Source === undefined) return []
      const key = Type === 'volume' ? `volume ${Source}` : Source
      return {
        service: service.name,
        target,
        key,
        kind: kindOf(service, key, !ReadOnly),
        isWritable: !ReadOnly,
      }
    })
  })
}

function kindOf({ data, volumes }: Service, key: string, isWritable: boolean): Mount['kind'] {
  if (data.includes(key)) return 'data'
  const lasts = key.startsWith('/')
    ? holdsState(key) || !isMachinePath(key, '/')
    : volumes.some(({ name, options }) => key === `volume ${name}` && options?.type !== 'tmpfs')
  return lasts && isWritable ? 'unmanaged' : 'other'
}

/** `isOnlyRead` tells whether a path is mounted, and no service can write at, above or below it. */
export function isOnlyRead(mounts: readonly Mount[], path: string): boolean {
  const users = mounts.filter(({ key }) => overlaps(key, path))
  return users.length > 0 && users.every(({ isWritable }) => !isWritable)
}

/** `lastMounts` returns where each service had data when it last ran, also if it has been removed since. */
export function lastMounts(app: AppState | undefined): DataMount[] {
  if (app === undefined) return []
  const { good, target, made, mounts = [] } = app.head
  const running = app.revisions.get(good || target)
  const present = mountsOf(running)
    .filter(({ kind, key }) => kind === 'unmanaged' || made.includes(key))
    .map(({ service, target, key }) => ({ service, target, key }))
  // A revision that never ran replaces the record only where it has data of its own.
  const isReplaced = (old: DataMount): boolean =>
    good === 0
      ? present.some(now => now.service === old.service && now.target === old.target)
      : running?.services.some(({ name }) => name === old.service) === true
  return [...present, ...mounts.filter(old => !isReplaced(old))]
}

/**
 * `withAppPaths` returns the head as backups and moves need it. An earlier release did not record a path like /etc/ntfy
 * as data, and an app must not lose it only because it has not been deployed since.
 */
export function withAppPaths(head: Head, revision: Revision | undefined): Head {
  return { ...head, made: [...new Set([...head.made, ...appPathsOf(revision)])] }
}

/** `appPathsOf` returns the paths like /etc/ntfy that services at home mount, and that a revision does not list as data. */
export function appPathsOf(revision: Revision | undefined): string[] {
  return mountsAtHome(revision).filter(
    key => isAppPath(key) && !revision?.data.some(datum => keyOf(datum) === key),
  )
}

/**
 * `neededPaths` returns the paths below /etc that services at home mount, and that do not come with these data. A new
 * home must have them, because a program that finds no configuration starts with its defaults.
 */
export function neededPaths(revision: Revision, keys: readonly string[]): string[] {
  return mountsAtHome(revision).filter(
    path =>
      isWithin(path, '/etc') &&
      (isAppPath(path) || mayBeAdded(path)) &&
      !keys.some(key => isWithin(path, key)),
  )
}

function mountsAtHome(revision: Revision | undefined): string[] {
  const services = revision?.services?.filter(({ isAtHome }) => isAtHome) ?? []
  return [...new Set(mountsOf({ services } as Revision).map(({ key }) => key))]
}

/** `hasDataAtHome` also counts paths of the system, which are not in `made`. */
export function hasDataAtHome({ made, mounts = [] }: Head): boolean {
  return made.length > 0 || mounts.some(({ key }) => holdsState(key))
}
