import { posix } from 'node:path'
import { shown } from '../source/shown.ts'

/** Matches the read-only image and links into it. /usr/share/oem is exempt, because it links out of the image. */
const IMAGE = /^\/(usr(?!\/share\/oem\/.)|bin|sbin|lib|lib64)(\/|$)/
/** `WRITABLE` lists the top-level directories that can be written (docs/image.md). */
const WRITABLE = ['etc', 'var', 'home', 'root', 'opt', 'srv', 'mnt', 'media', 'oem', 'tmp', 'run']
/** Directories that are not for general use, such as the kernel's, or that `whyImage` reports. */
const OTHERS = ['usr', 'bin', 'sbin', 'lib', 'lib64', 'dev', 'proc', 'sys', 'state']
/** `INSTEAD` maps read-only paths to writable ones that serve the same purpose. */
const INSTEAD: readonly [path: RegExp, place: string][] = [
  [/^\/(usr\/(local\/)?)?s?bin\//, '/opt/bin'],
  [/^\/(usr\/)?lib\/systemd\/(system|network)\//, '/etc/systemd/$2'],
  [/^\/(usr\/)?lib\/((udev|modprobe|modules-load|sysctl|tmpfiles)(\/rules)?\.d)\//, '/etc/$2'],
  [/^\/usr\/local\//, '/opt'],
]

/** `whyImage` rejects a path in the read-only image and suggests another. It returns undefined for other paths. */
export function whyImage(path: string): string | undefined {
  if (!IMAGE.test(path)) return undefined
  const [pattern, place] = INSTEAD.find(([pattern]) => pattern.test(path)) ?? []
  const instead = pattern === undefined ? '' : `; use ${pattern.exec(path)![0].replace(pattern, place!)}`
  return `${shown(path)} cannot be written: it is on the read-only file system of the image${instead}`
}

/**
 * `whyNowhere` says why nothing can be put right below the root, or into a folder of its own there; undefined for all other
 * paths.
 */
export function whyNowhere(path: string): string | undefined {
  const top = path.split('/')[1] ?? ''
  if ([...WRITABLE, ...OTHERS].includes(top)) return undefined
  const places = WRITABLE.map(name => `/${name}`).join(', ')
  return `${shown(path)} cannot be written: the root is read-only but for ${places}`
}

/** `VAR_FOLDERS` lists the folders of /var that also show at the top, by a bind mount. */
export const VAR_FOLDERS: readonly string[] = ['/opt', '/srv', '/mnt', '/media']
/** The image's links to folders. systemd refuses a mount point behind a link. */
const LINKS: readonly [link: string, folder: string][] = [
  ['/var/run', '/run'],
  ['/var/lock', '/run/lock'],
  ['/usr/share/oem', '/oem'],
]
/** Mounted before systemd starts, which then takes a unit for one of them as started. */
const TAKEN = ['/', '/etc', '/var', '/home', '/root', '/run', '/state', '/dev', '/proc', '/sys']
/** Top-level folders in which a mount point can be made, or exists. */
const MOUNTABLE = [...WRITABLE, 'dev', 'proc', 'sys', 'state']
/** An empty folder of the read-only image. */
const SPARE = '/boot'

/** `plainPath` simplifies a path, and removes a final slash. */
export function plainPath(path: string): string {
  return posix.normalize(path).replace(/(.)\/$/, '$1')
}

/** `isWithin` tells whether a path is a folder or lies below it. */
export function isWithin(path: string, folder: string): boolean {
  return path === folder || path.startsWith(`${folder}/`)
}

/** `realPlace` returns one name for all names that a path has on a machine, such as /var/mnt/a for /mnt/a. */
export function realPlace(path: string): string {
  if (VAR_FOLDERS.some(folder => isWithin(path, folder))) return `/var${path}`
  return withoutLinks(path)
}

/** `withoutLinks` follows the image's links in a path. */
export function withoutLinks(path: string): string {
  const [link, folder] = LINKS.find(([link]) => isWithin(path, link)) ?? ['', '']
  return folder + path.slice(link.length)
}

/** `whyNoMountPoint` says why nothing can be mounted on a normalized path, and where instead; else undefined. */
export function whyNoMountPoint(path: string): string | undefined {
  const start = `nothing can be mounted on ${shown(path)}`
  if (withoutLinks(path) !== path) return `${start}: it is behind a link; use ${shown(withoutLinks(path))}`
  if (TAKEN.includes(path)) {
    const instead = path === '/home' ? '/home/NAME' : '/var/lib/docker or /mnt/data'
    return `${start}: the system has mounted it; use a folder such as ${instead}`
  }
  if (path === SPARE || MOUNTABLE.includes(path.split('/')[1]!)) return undefined
  return `${start}: the root is read-only; use ${shown(`/mnt${path}`)}`
}

/** `escapePath` returns the name of a unit for a path, as `systemd-escape --path` does. */
export function escapePath(path: string): string {
  const plain = path.replaceAll(/\/+/g, '/').replaceAll(/^\/|\/$/g, '')
  if (plain === '') return '-'
  const bytes = Buffer.from(plain, 'utf8')
  return [...bytes]
    .map((byte, index) => {
      const letter = String.fromCharCode(byte)
      if (letter === '/') return '-'
      const isPlain = /[A-Za-z0-9:_.]/.test(letter) && !(index === 0 && letter === '.')
      return isPlain ? letter : `\\x${byte.toString(16).padStart(2, '0')}`
    })
    .join('')
}
