import { libraryFolder } from '#lib/architecture.ts'
import type { PackageContents } from '../../deb/host/unpack.ts'
import { archOfTree } from '../../rootfs/architecture.ts'
import type { TreeEntry } from '../../rootfs/entry.ts'
import { readElfFiles } from '../../rootfs/host/libraries.ts'
import { nameOf, parentOf, Tree } from '../../rootfs/tree.ts'

/**
 * Adds the libraries that an extension is linked with and that the image has pruned from its own packages. No
 * dependency brings them, because their packages count as installed.
 */
export function restoreLibraries(
  tree: Tree,
  image: { tree: Tree; packages: PackageContents[] },
  time: number,
): void {
  const folder = libraryFolder(archOfTree(image.tree))
  const pruned = new Map<string, TreeEntry>()
  for (const entry of image.packages.flatMap(contents => contents.entries))
    if (parentOf(entry.path) === folder && !image.tree.has(entry.path) && !tree.has(entry.path))
      pruned.set(nameOf(entry.path), { ...entry, mtime: Math.min(entry.mtime, time) })
  const neededBy = (files: Tree) => [...readElfFiles(files).values()].flatMap(elf => elf.needed)
  // The set grows while it is walked: a name is a link to a library, which may need further ones.
  const names = new Set(neededBy(tree))
  for (const name of names) {
    const entry = pruned.get(name)
    if (entry === undefined) continue
    tree.put(entry)
    const alone = new Tree()
    alone.put(entry)
    for (const next of entry.type === 'symlink' ? [nameOf(entry.target)] : neededBy(alone)) names.add(next)
  }
}
