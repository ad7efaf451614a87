// The rules of `fleetctl cp`, which are those of `docker cp`.

import { posix } from 'node:path'
import { Failure } from '../io.ts'

/** A service's name has no slash, so `./a:b` is a file of this computer. */
const IN_CONTAINER = /^([A-Za-z0-9][\w.-]*):(.*)$/s
/** Docker takes an owner for a signed number of 32 bits. */
const ID_MAX = 2 ** 31 - 1

export interface Copy {
  direction: 'out' | 'in'
  service: string
  /** Absolute. It keeps a closing `/` or `/.`, which have a meaning. */
  remote: string
  /** `-` for a tar. */
  local: string
}

/** `Found` is what lies at a path, behind any link. */
export type Found = 'folder' | 'file' | 'nothing'

/** `Placement` says where the source goes: into the target, or in its place, under the target's name. */
export type Placement = 'inside' | 'as-target'

/** `copyIn` reads the operands. @throws Failure */
export function copyIn(source: string, target: string): Copy {
  const [from, to] = [IN_CONTAINER.exec(source), IN_CONTAINER.exec(target)]
  if ((from === null) === (to === null))
    throw new Failure(
      'one of the two paths must be SERVICE:PATH, and the other on this computer; write a local name with a colon as ./NAME',
      2,
    )
  const [, service = '', path = ''] = (from ?? to)!
  const local = from === null ? source : target
  if (path === '' || local === '')
    throw new Failure('a path is empty; write such as web:/app/report.csv and .', 2)
  return { direction: from === null ? 'in' : 'out', service, remote: path.replace(/^\/?/, '/'), local }
}

/** `ownerIn` reads `UID[:GID]`. @throws Failure */
export function ownerIn(word: string): { uid: number; gid: number } {
  const [, uid, gid = uid] = /^(\d+)(?::(\d+))?$/.exec(word || '0') ?? []
  if (Number(uid) <= ID_MAX && Number(gid) <= ID_MAX) return { uid: Number(uid), gid: Number(gid) }
  throw new Failure('--chown takes numbers, such as 1000:1000; fleetctl exec APP SERVICE id shows them', 2)
}

/** `nameOf` returns the name that a source has inside a folder, and `.` if only what is in it is meant. */
export function nameOf(source: string): string {
  const name = posix.basename(source)
  return name === '' || name === '..' ? '.' : name
}

/** `landingOf` decides by what the source and the target are. @throws Failure */
export function landingOf(isFolder: boolean, target: string, found: Found): Placement {
  if (found === 'folder') return 'inside'
  if (found === 'file' && isFolder) throw new Failure(`${target} is a file, and a folder cannot replace it`)
  if (!isFolder && /\/\.?$/.test(target)) throw new Failure(`there is no folder ${target}; make it first`)
  return 'as-target'
}

/**
 * `partsBelow` returns the parts of an entry's path below the archive's first entry, and undefined if it is not there.
 * Neither name has a closing slash.
 */
export function partsBelow(root: string, path: string): string[] | undefined {
  // Docker gives the entries of `.` and of `/` with and without that in front.
  const isBare = root === '.' || root === ''
  if (!isBare && !path.startsWith(`${root}/`)) return undefined
  const parts = path.slice(path.startsWith(`${root}/`) ? root.length + 1 : 0).split('/')
  return parts.every(part => !['', '.', '..'].includes(part) && !part.includes('\0')) ? parts : undefined
}

/**
 * `staysInside` tells whether a link leads to a place within the copy. A later command would write through one that does
 * not. `..` counts only at the start: after a name, which may be a link, its place cannot be told.
 *
 * @param depth the number of folders between the copy's top and the link
 */
export function staysInside(target: string, depth: number): boolean {
  const parts = target.split('/').filter(part => part !== '.')
  const ups = parts.lastIndexOf('..') + 1
  if (target === '' || target.startsWith('/') || target.includes('\0')) return false
  return ups <= depth && parts.slice(0, ups).every(part => part === '..')
}
