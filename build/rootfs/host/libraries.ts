import { ARCHITECTURES } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { archOfTree } from '../architecture.ts'
import { sizeOf } from '../content.ts'
import { type Elf, readElf } from '../elf.ts'
import type { FileEntry } from '../entry.ts'
import { type CachedLibrary, encodeCache } from '../ldcache.ts'
import { nameOf, type Tree } from '../tree.ts'
import { readText, withReader } from './read-content.ts'

const INCLUDE_DEPTH_MAX = 4

/** Every ELF file of the tree by its path. Only files that may be run or loaded are looked at: not modules. */
export function readElfFiles(tree: Tree): Map<string, Elf> {
  const found = new Map<string, Elf>()
  for (const entry of tree.list()) {
    if (entry.type !== 'file' || !mayBeElf(entry)) continue
    try {
      const elf = withReader(entry.content, readElf)
      if (elf !== undefined) found.set(entry.path, elf)
    } catch (error) {
      throw new UserError(
        `${entry.path} (from ${entry.origin}) is a broken ELF file: ${error instanceof Error ? error.message : error}`,
      )
    }
  }
  return found
}

function mayBeElf(entry: FileEntry): boolean {
  if (entry.path.endsWith('.ko') || sizeOf(entry.content) < 64) return false
  return (entry.mode & 0o111) !== 0 || /\.so(\.|$)/.test(nameOf(entry.path))
}

/** The folders that ld.so.conf names with its includes, then those the loader knows by itself; each once. */
export function libraryFolders(tree: Tree): string[] {
  const { multiarch } = ARCHITECTURES[archOfTree(tree)]
  const own = [`lib/${multiarch}`, `usr/lib/${multiarch}`, 'lib', 'usr/lib']
  const folders = [...configured(tree, 'etc/ld.so.conf', 0), ...own]
  return [...new Set(folders)]
}

function configured(tree: Tree, path: string, depth: number): string[] {
  const entry = tree.resolve(path).entry
  if (entry?.type !== 'file' || depth > INCLUDE_DEPTH_MAX) return []
  return readText(entry.content)
    .split('\n')
    .map(line => line.replace(/#.*/, '').trim())
    .filter(line => line !== '')
    .flatMap(line => {
      const include = /^include\s+(\S+)$/.exec(line)?.[1]
      if (include === undefined) return [line.replace(/^\/+|\/+$/g, '')]
      const pattern = include.startsWith('/') ? include.slice(1) : `etc/${include}`
      return tree.glob(pattern).flatMap(found => configured(tree, found, depth + 1))
    })
}

/**
 * The content of /etc/ld.so.cache, as ldconfig would write it for the tree as a root: for each folder the sonames
 * of the libraries in it, the first folder that has a name winning.
 */
export function libraryCache(tree: Tree, elfs: Map<string, Elf>): Uint8Array {
  const libraries = new Map<string, CachedLibrary>()
  const seen = new Set<string>()
  const { elfMachine, libraryFlags } = ARCHITECTURES[archOfTree(tree)]
  for (const folder of libraryFolders(tree)) {
    const { path: real } = tree.resolve(folder)
    if (seen.has(real)) continue
    seen.add(real)
    for (const child of tree.children(real)) {
      const name = nameOf(child.path)
      if (!/^(lib|ld-).*\.so/.test(name)) continue
      const elf = elfs.get(tree.resolve(child.path).path)
      if (elf === undefined || elf.bits !== 64 || elf.machine !== elfMachine) continue
      const soname = elf.soname ?? name
      // a development link (libx.so → libx.so.1) is not a name that programs ask for
      if (name !== soname) continue
      if (!libraries.has(soname))
        libraries.set(soname, { name: soname, path: `/${folder}/${name}`, flags: libraryFlags })
    }
  }
  return encodeCache([...libraries.values()])
}
