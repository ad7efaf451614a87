import { existsSync } from 'node:fs'
import { stat } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { errorCode, UserError } from '#lib/errors.ts'
import { namesIn } from '#lib/host/files.ts'
import { readText } from '#lib/host/text.ts'
import { printable } from '#lib/printable.ts'
import { root as installed, isPackage } from '../place.ts'

export { namesIn }

/** Notes, hidden files and editors' backups are not meant as variants or recipes. */
const UNRELATED = /^[.#]|~$|\.(md|bak|orig)$|^README/

/**
 * Reads a file of image/ or kernel-config/, however it was saved.
 *
 * @param path from the root; also its name in messages
 * @throws UserError that names it
 */
export async function readData(root: string, path: string): Promise<string> {
  try {
    return await readText(join(root, path), { place: path })
  } catch (error) {
    if (errorCode(error) !== 'ENOENT') throw error
    throw new UserError(`${path} is missing`, 'restore it from the repository')
  }
}

/**
 * The folder whose image/ holds the user's own lock, variants and recipes. An installed package may belong to another
 * user, and its next version replaces it, so there it is the folder where the command is typed.
 */
export function ownFolder(root: string): string {
  const isInstalled = basename(dirname(root)) === 'node_modules' || (isPackage && root === installed)
  return isInstalled ? process.cwd() : root
}

/** The folder that has a path which users may replace: their own if it has it, else the root. */
export function holderOf(root: string, path: string): string {
  const own = ownFolder(root)
  return existsSync(join(own, path)) ? own : root
}

/**
 * Lists the files `NAME.json` of a folder, the user's own together with those of the root.
 *
 * @param rule says in words what `pattern` demands of a name
 * @returns the sorted names, and a line for each file that is ignored
 */
export async function listData(
  root: string,
  folder: string,
  pattern: RegExp,
  rule: string,
): Promise<{ names: string[]; ignored: string[] }> {
  const names = new Set<string>()
  const ignored = new Set<string>()
  for (const base of new Set([ownFolder(root), root])) {
    for (const file of await namesIn(join(base, folder))) {
      const name = file.replace(/\.json$/, '')
      if (name !== file && pattern.test(name)) names.add(name)
      else if (!UNRELATED.test(file) && !(await isFolder(join(base, folder, file))))
        ignored.add(`${folder}/${printable(file)} is ignored: rename it to NAME.json, where NAME has ${rule}`)
    }
  }
  return { names: [...names].sort(), ignored: [...ignored].sort() }
}

/** Only picks files for a warning, so an entry that cannot be examined counts as a file. */
async function isFolder(path: string): Promise<boolean> {
  return (await stat(path).catch(() => undefined))?.isDirectory() === true
}
