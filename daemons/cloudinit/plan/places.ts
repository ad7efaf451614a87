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
