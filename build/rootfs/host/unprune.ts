import { type Arch, libraryFolder } from '#lib/architecture.ts'
import type { Tolerate } from '../../tolerance.ts'
import type { TreeEntry } from '../entry.ts'
import { parentOf, type Tree } from '../tree.ts'
import { readElfFiles } from './libraries.ts'

/** A file in these places would start by itself, or change how the system is set up. */
const ACTIVE = /^(etc|usr\/lib\/(systemd|udev|tmpfiles\.d))\//
/** A link in such a folder only asks for a unit to be started, and nothing fails without it. */
const WANTS = /^usr\/lib\/systemd\/[^/]+\/[^/]+\.wants$/
const SET_ID = 0o6000

/**
 * `unprune` mends a tree whose packages have come to need what the rules prune. It puts back libraries and the targets
 * of links, and removes links that would start a pruned unit. `checkTree` refuses whatever is still missing.
 *
 * @param removed the entries that the rules have pruned
 */
export function unprune(tree: Tree, removed: readonly TreeEntry[], tolerate: Tolerate, arch: Arch): void {
  const pruned = new Map(removed.filter(({ path }) => !tree.has(path)).map(entry => [entry.path, entry]))
  const folder = libraryFolder(arch)
  const putBack = (path: string, user: string): void => {
    const entry = pruned.get(path)
    if (entry === undefined || entry.type === 'directory' || ACTIVE.test(path) || entry.mode & SET_ID) return
    pruned.delete(path)
    tree.put(entry)
    tolerate('files', `${path} is kept, because ${user} needs it`)
  }
  // A restored file may need more. Each round but the last shrinks `pruned`.
  for (let before = Infinity; pruned.size < before;) {
    before = pruned.size
    for (const [path, { needed }] of readElfFiles(tree))
      for (const name of needed) putBack(`${folder}/${name}`, path)
    for (const { type, path } of tree.list()) {
      if (type !== 'symlink') continue
      const target = tree.resolve(path)
      if (target.entry !== undefined || !pruned.has(target.path)) continue
      if (WANTS.test(parentOf(path))) {
        tree.remove(path)
        tolerate('files', `${path} is left out, like its unit`)
      } else putBack(target.path, path)
    }
  }
}
