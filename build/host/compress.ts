// From a system's tree to the root image and the initrd of a slot.

import { checkSlotFits } from '../disk/host/disk.ts'
import { hasRootImage, makeRootImage, type RootImage } from '../fs/host/erofs.ts'
import { hasInitrd, type InitrdParts, makeInitrd } from '../initrd/host/initrd.ts'
import type { Content } from '../rootfs/entry.ts'
import { BINARY_PATH, type Root, SBOM_PATH } from '../rootfs/host/compose.ts'
import type { ErofsSettings } from '../rootfs/recipe.ts'
import type { Tree } from '../rootfs/tree.ts'
import type { Owner } from '../secure-boot/owner.ts'
import { together } from '../together.ts'
import type { Tolerate } from '../tolerance.ts'
import type { Inputs } from './inputs.ts'
import type { BuildContext } from './parts.ts'

/** The path of the root document, which is a machine's root of trust. */
export const ROOT_DOCUMENT_PATH = 'usr/share/orlop/root.json'

/** The files that change between releases even when no package does. */
const LATE_FILES = [BINARY_PATH, 'usr/lib/os-release', ROOT_DOCUMENT_PATH, SBOM_PATH]

/** All that a machine runs, before anything is compressed. */
export interface System {
  inputs: Inputs
  composed: Root
  initrd: InitrdParts
  vmlinuz: Content
  /** The files of root and disk get this time, in seconds since the epoch. */
  time: number
}

/** `compress` also checks the sizes of a tolerant build, whether its files are new or from the cache. */
export async function compress(
  system: System,
  { quick, owner, tolerate }: { quick?: boolean; owner?: Owner | undefined; tolerate?: Tolerate | undefined },
  context: BuildContext,
): Promise<{ isQuick: boolean; root: RootImage; initrd: Content }> {
  const { isQuick, ...requests } = chooseCompression(system, quick === true, context)
  const { root, packed } = await together(context.signal, {
    root: signal => makeRootImage(requests.root, { ...context, signal }),
    packed: () => makeInitrd(requests.initrd, context),
  })
  const initrd: Content = { kind: 'blob', ...packed }
  const { inputs, vmlinuz } = system
  const disk = { arch: inputs.arch, sizes: inputs.recipe.sizes, owner }
  if (tolerate) await checkSlotFits(disk, { root, vmlinuz, initrd }, context.tools, tolerate)
  return { isQuick, root, initrd }
}

/** `withoutStaleRules` returns settings in which a rule for another compressor may name a file that has gone. */
export function withoutStaleRules(settings: ErofsSettings, tree: Tree, tolerate: Tolerate): ErofsSettings {
  const isGone = (pattern: string) => !tree.glob(pattern).some(path => tree.get(path)?.type === 'file')
  const special = settings.special.map(rule => {
    const gone = rule.optional ? [] : rule.files.filter(isGone)
    for (const pattern of gone) tolerate('files', `no package has ${pattern}`)
    return gone.length === 0 ? rule : { ...rule, optional: true }
  })
  return { ...settings, special }
}

/** Chooses the release compression, unless a quick build is requested and the release image is not built yet. */
function chooseCompression(system: System, mayBeQuick: boolean, context: BuildContext) {
  const { initrd, inputs, composed } = system
  const { erofs, quick } = inputs.recipe
  const root = { tree: composed.tree, settings: erofs, late: LATE_FILES, time: system.time }
  if (!mayBeQuick || quick === undefined || (hasRootImage(root, context) && hasInitrd(initrd, context)))
    return { isQuick: false, root, initrd }
  return { isQuick: true, root: { ...root, settings: quick }, initrd: { ...initrd, isQuick: true } }
}
