import { realpath, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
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
