import { ARCHS, type Arch, DEFAULT_ARCH, libraryFolder } from '#lib/architecture.ts'
import type { Tree } from './tree.ts'

/** The architecture of a root, by its folder of libraries. */
export function archOfTree(tree: Tree): Arch {
  return ARCHS.find(arch => tree.has(libraryFolder(arch))) ?? DEFAULT_ARCH
}
