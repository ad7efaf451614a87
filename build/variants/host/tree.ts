import { join } from 'node:path'
import { readOverlay } from '../../rootfs/host/overlay.ts'
import { pruneTree } from '../../rootfs/prune.ts'
import type { Maker } from '../../rootfs/put.ts'
import type { Variant } from '../variant.ts'
import { changeUnits } from './units.ts'

/**
 * Makes the root file system of a variant out of that of the default image.
 *
 * @param folder of the variants' files
 * @throws UserError when something is dropped that is not there, or that a unit needs
 */
export async function changeTree(maker: Maker, variant: Variant, folder: string): Promise<void> {
  const { add, drop } = variant
  for (const { names, why, place } of drop.files)
    pruneTree(maker.tree, [{ remove: names, keep: [], reason: why, optional: false }], place)
  if (add.files !== undefined)
    for (const entry of await readOverlay(join(folder, add.files), maker.mtime)) maker.tree.put(entry)
  changeUnits(maker, variant)
}
