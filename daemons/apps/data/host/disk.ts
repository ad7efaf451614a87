import { readFile, realpath, stat } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { isWithin } from '#lib/apps/translate/paths.ts'
import { unlessAbsent } from '#lib/host/files.ts'

/** `mountPointOf` returns the top of the file system that has a path, or would get it. */
export async function mountPointOf(path: string): Promise<string> {
  let top = await unlessAbsent(realpath(path))
  if (top === undefined) return await mountPointOf(dirname(path))
  // On an overlay, a file has the device of its layer.
  if (!(await stat(top)).isDirectory()) top = dirname(top)
  const { dev } = await stat(top)
  while (top !== '/' && (await stat(dirname(top))).dev === dev) top = dirname(top)
  return top
}

/** `realPathOf` follows the links on the way to a path, which need not exist yet. */
export async function realPathOf(path: string): Promise<string> {
  return (await unlessAbsent(realpath(path))) ?? join(await realPathOf(dirname(path)), basename(path))
}

/** `hasMounts` tells whether a path is or has a mount point. A rename fails for one, and takes those below along. */
export async function hasMounts(path: string): Promise<boolean> {
  const real = await unlessAbsent(realpath(path))
  const plain = (field = ''): string =>
    field.replaceAll(/\\([0-7]{3})/g, (_, octal) => String.fromCharCode(Number.parseInt(octal, 8)))
  const lines = (await readFile('/proc/self/mountinfo', 'utf8')).trim().split('\n')
  return real !== undefined && lines.some(line => isWithin(plain(line.split(' ')[4]), real))
}
