import { join } from 'node:path'
import { UPDATE_DEFAULTS } from '#lib/update-conf/keys.ts'
import { readOverlay } from '../../rootfs/host/overlay.ts'
import { readText } from '../../rootfs/host/read-content.ts'
import { pruneTree } from '../../rootfs/prune.ts'
import type { Maker } from '../../rootfs/put.ts'
import type { Tolerate } from '../../tolerance.ts'
import type { Variant } from '../variant.ts'
import { changeUnits } from './units.ts'

/**
 * Makes the root file system of a variant out of that of the default image.
 *
 * @param folder of the variants' files
 * @throws UserError when something is dropped that is not there, or that a unit needs
 */
export async function changeTree(
  maker: Maker,
  variant: Variant,
  folder: string,
  tolerate?: Tolerate,
): Promise<void> {
  const { add, drop } = variant
  for (const { names, why, place } of drop.files)
    pruneTree(maker.tree, [{ remove: names, keep: [], reason: why, optional: false }], place, tolerate)
  if (add.files !== undefined)
    for (const entry of await readOverlay(join(folder, add.files), maker.mtime)) maker.tree.put(entry)
  changeUnits(maker, variant, tolerate)
  if (variant.ownUpdates) presetVariant(maker, variant.id)
}

function presetVariant(maker: Maker, id: string): void {
  const path = UPDATE_DEFAULTS.slice(1)
  const { entry } = maker.tree.resolve(path)
  const text = entry?.type === 'file' ? `${readText(entry.content).trimEnd()}\n` : ''
  maker.file(path, `${text}VARIANT=${id}\n`)
}
