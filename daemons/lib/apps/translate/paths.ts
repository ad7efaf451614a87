import { posix } from 'node:path'
import { dataFolder } from '../names.ts'

const PATH_CHARACTERS_MAX = 4096
const MACHINE_FOLDERS = [
  ...['/proc', '/sys', '/dev', '/run', '/tmp', '/etc', '/usr', '/lib', '/boot'],
  ...['/var/run', '/var/log', '/var/lib/docker', '/var/lib/containerd'],
]
/** Data below these keeps its path, since a disk may be mounted there. */
const KEPT_FOLDERS = ['/var', '/srv', '/opt', '/mnt', '/media', '/home']

/** Services keep files below these. The machine's other folders are read-only, or last only until it restarts. */
const STATE_FOLDERS = ['/etc', '/var/log']
/** These describe the machine, and are only read, although many files mount them without `:ro`. */
const MACHINE_FACTS =
  /^\/etc\/(localtime|timezone|machine-id|hostname|hosts|passwd|group|resolv\.conf|os-release)$/

/** `cleanPath` removes `.`, `..` and a last `/`. It returns undefined unless the path is absolute. */
export function cleanPath(path: string): string | undefined {
  const isGood = path.startsWith('/') && path.length <= PATH_CHARACTERS_MAX && !path.includes('\0')
  return isGood ? posix.resolve('/', path) : undefined
}

/** `isWithin` tells whether a clean path is a folder or lies below it. */
export function isWithin(path: string, folder: string): boolean {
  return path === folder || folder === '/' || path.startsWith(`${folder}/`)
}

/** `overlaps` tells whether one of two clean paths is within the other. */
export function overlaps(a: string, b: string): boolean {
  return isWithin(a, b) || isWithin(b, a)
}

/** `holdsState` tells whether a service may keep its own files at a path of the system. */
export function holdsState(path: string): boolean {
  return STATE_FOLDERS.some(folder => isWithin(path, folder)) && !MACHINE_FACTS.test(path)
}

/** `isDockerSocket` knows both paths of the socket. */
export function isDockerSocket(path: string): boolean {
  return path === '/var/run/docker.sock' || path === '/run/docker.sock'
}

/** `isMachinePath` tells whether the source of a mount means the machine's own file, and not the client's. */
export function isMachinePath(path: string, project: string): boolean {
  if (path === '/' || isDockerSocket(path)) return true
  if (project !== '/' && isWithin(path, project)) return false
  return MACHINE_FOLDERS.some(folder => isWithin(path, folder))
}

/** `homePathOf` returns where the home keeps the data that has this path on the client. */
export function homePathOf(path: string, app: string, project: string): string {
  if (isWithin(path, project)) return posix.join(dataFolder(app), 'project', posix.relative(project, path))
  return KEPT_FOLDERS.some(folder => path.startsWith(`${folder}/`)) ? path : `${dataFolder(app)}/root${path}`
}

/** `staysInside` tells whether a link, at a path relative to a folder, points into that folder. */
export function staysInside(path: string, target: string): boolean {
  return !target.startsWith('/') && !/^\.\.(\/|$)/.test(posix.join(posix.dirname(path), target))
}
