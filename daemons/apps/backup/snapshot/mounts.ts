import { posix } from 'node:path'
import { isAppPath } from '#lib/apps/translate/system.ts'

/** The initrd lays this folder over the image's /etc. */
const ETC_UPPER = '/state/etc.upper'

/** A line of /proc/self/mountinfo. */
export interface Mount {
  id: string
  parent: string
  /** `MAJOR:MINOR` */
  device: string
  /** The folder of the file system that is mounted: `/`, except for a bind mount. */
  root: string
  target: string
}

/** `parseMounts` reads /proc/self/mountinfo. */
export function parseMounts(text: string): Mount[] {
  const plain = (field: string) =>
    field.replaceAll(/\\([0-7]{3})/g, (_, octal) => String.fromCharCode(Number.parseInt(octal, 8)))
  return text
    .split('\n')
    .filter(line => line !== '')
    .map(line => {
      const [id = '', parent = '', device = '', root = '', target = ''] = line.split(' ')
      return { id, parent, device, root: plain(root), target: plain(target) }
    })
}

/** `mountOf` finds the mount that shows a real path. The list also has mounts that later ones hide. */
export function mountOf(mounts: readonly Mount[], path: string): Mount | undefined {
  const ids = new Set(mounts.map(({ id }) => id))
  const onTheWay = mounts
    .filter(({ target }) => isWithin(path, target))
    .sort((a, b) => a.target.length - b.target.length)
  let found = onTheWay.find(({ id, parent }) => parent === id || !ids.has(parent))
  while (found !== undefined) {
    const { id } = found
    // Of two mounts on one parent, the one nearer to the root hides the other.
    const child = onTheWay.find(mount => mount.parent === id && mount.id !== id)
    if (child === undefined) break
    found = child
  }
  return found
}

/** `placeOn` says where a real path is in the file system of a device, if all that is below the path is there too. */
export function placeOn(
  mounts: readonly Mount[],
  device: string,
  path: string,
): { kind: 'held'; path: string } | { kind: 'elsewhere' } {
  const mount = mountOf(mounts, path)
  // The source of a bind mount may have been deleted, and another may have its name.
  if (mount?.device !== device || mount.root.endsWith('//deleted')) return { kind: 'elsewhere' }
  if (mounts.some(({ parent, target }) => parent === mount.id && isWithin(target, path)))
    return { kind: 'elsewhere' }
  return { kind: 'held', path: posix.join(mount.root, posix.relative(mount.target, path)) }
}

/**
 * `upperPathOf` says where STATE has an app's data below /etc. The image lacks such a path, so the overlay's upper layer
 * has all of it. Without this the app would be paused for each backup.
 */
export function upperPathOf(mounts: readonly Mount[], path: string): string | undefined {
  const mount = mountOf(mounts, path)
  if (mount?.target !== '/etc' || !isAppPath(path)) return undefined
  const isWhole = placeOn(mounts, mount.device, path).kind === 'held'
  return isWhole ? ETC_UPPER + path.slice('/etc'.length) : undefined
}

function isWithin(path: string, folder: string): boolean {
  return folder === '/' || `${path}/`.startsWith(`${folder}/`)
}
