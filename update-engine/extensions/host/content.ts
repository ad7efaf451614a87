import { lstat, readdir, readFile, readlink } from 'node:fs/promises'
import { join } from 'node:path'
import { unlessAbsent } from '#lib/host/files.ts'

const UNIT = /\.(service|socket|target|timer|path|mount|automount)$/
/** The same licence may be a file in one extension, and a link to an equal one in another. */
const LICENCES = 'usr/share/licenses'
const UNITS = 'usr/lib/systemd/system'

/** Lists a folder of a mounted extension. Any error gives no names, since a damaged extension must stay removable. */
export async function namesIn(folder: string): Promise<string[]> {
  return (await readdir(folder).catch(() => [])).sort()
}

/** The units that an extension brings, without templates. */
export async function unitsIn(folder: string): Promise<string[]> {
  return (await namesIn(join(folder, UNITS))).filter(name => UNIT.test(name) && !name.includes('@'))
}

/** The first path at which two extensions bring different things, or undefined. */
export async function clashOf(one: string, other: string, below = 'usr'): Promise<string | undefined> {
  for (const name of (await unlessAbsent(readdir(join(one, below))))?.sort() ?? []) {
    const path = join(below, name)
    if (path === LICENCES) continue
    // `one` was just verified. `other` may be damaged, which must not block the installation.
    const [mine, its] = [await lstat(join(one, path)), await lstat(join(other, path)).catch(() => undefined)]
    if (its === undefined) continue
    const clash = mine.isDirectory() && its.isDirectory() ? await clashOf(one, other, path) : undefined
    if (clash !== undefined) return clash
    if (!mine.isDirectory() || !its.isDirectory())
      if (
        mine.mode !== its.mode ||
        !(await isSame(join(one, path), join(other, path), mine.isSymbolicLink()))
      )
        return path
  }
  return undefined
}

async function isSame(one: string, other: string, isLink: boolean): Promise<boolean> {
  if (isLink) return (await readlink(one)) === (await readlink(other))
  return (await readFile(one)).equals(await readFile(other))
}

/** A process that runs a program of an extension. */
export interface Runner {
  pid: number
  program: string
  /** The unit that it belongs to, if it is one of the system's. */
  unit: string | undefined
}

/** Processes that run programs of an extension. Containers have other roots, and programs of their own. */
export async function runnersOf(folder: string): Promise<Runner[]> {
  const found: Runner[] = []
  // Errors are ignored: processes end while they are read, and kernel threads have no program.
  const root = await lstat('/proc/1/root/').catch(() => undefined)
  for (const pid of (await readdir('/proc')).filter(name => /^\d+$/.test(name))) {
    const program = await readlink(`/proc/${pid}/exe`).catch(() => undefined)
    if (program === undefined) continue
    const own = await lstat(`/proc/${pid}/root/`).catch(() => undefined)
    if (own?.ino !== root?.ino || own?.dev !== root?.dev) continue
    // If /usr was replaced after the process started, the kernel reports the path without /usr.
    const places = [program, `/usr${program}`].map(path => join(folder, path))
    if (!(await Promise.all(places.map(isFile))).includes(true)) continue
    const group = await readFile(`/proc/${pid}/cgroup`, 'utf8').catch(() => '')
    found.push({ pid: Number(pid), program, unit: /\/system\.slice\/([^/\n]+)/.exec(group)?.[1] })
  }
  return found
}

async function isFile(path: string): Promise<boolean> {
  return (await lstat(path).catch(() => undefined))?.isFile() ?? false
}
