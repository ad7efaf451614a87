import type { PackageContents } from '../deb/host/unpack.ts'
import { type FirmwareNames, firmwareProblems, pickFirmware } from '../kernel/firmware.ts'
import { readFirmwareNames } from '../kernel/host/firmware.ts'
import type { ModuleContext } from '../kernel/host/modules.ts'
import { encodeMicrocode } from '../kernel/microcode.ts'
import type { Content, TreeEntry } from '../rootfs/entry.ts'
import { readContent } from '../rootfs/host/read-content.ts'
import type { Tree } from '../rootfs/tree.ts'
import { type Tolerate, warnOrThrow } from '../tolerance.ts'
import type { Variant } from '../variants/variant.ts'
import type { Inputs } from './inputs.ts'

export interface Firmware {
  /** The packages, cut down to what goes into the root. */
  packages: PackageContents[]
  /** The files that the modules name: all of them, and those of the initrd. */
  names: { all: FirmwareNames; initrd: FirmwareNames }
  /** The archives that go in front of the initrd. */
  microcode: Content | undefined
}

/** Takes from the packages of the lock's group `firmware` what the modules and the variant ask for. */
export async function prepareFirmware(
  packages: PackageContents[],
  { modules, variant }: { modules: Record<'image' | 'initrd', TreeEntry[]>; variant: Variant | undefined },
  context: ModuleContext,
): Promise<Firmware> {
  const initrd = await readFirmwareNames(modules.initrd, context)
  const all = new Map([...(await readFirmwareNames(modules.image, context)), ...initrd])
  const wanted = (variant?.add.microcode ?? []).flatMap(({ names }) => names)
  const withMicrocode = packages.filter(contents => wanted.includes(contents.package.name))
  return {
    packages: pickFirmware(all, packages, wanted),
    names: { all, initrd },
    microcode:
      wanted.length === 0 ? undefined : { kind: 'bytes', bytes: encodeMicrocode(withMicrocode, readContent) },
  }
}

/**
 * Makes sure that a root has the firmware that its modules name, and that no waiver is stale.
 *
 * @param lock `refreshed` stands in for the real one, `own` is that of a user of an installed Orlop
 * @throws UserError, unless the user cannot mend it or has chosen it: then it is a note
 */
export function checkFirmware(
  root: Tree,
  {
    names,
    inputs,
    lock,
  }: {
    names: FirmwareNames
    inputs: Pick<Inputs, 'variant' | 'modules'>
    lock: 'shipped' | 'own' | 'refreshed'
  },
  note: (line: string) => void,
  tolerate?: Tolerate,
): void {
  const { variant, modules } = inputs
  const { lacking, stale } = firmwareProblems(names, root, modules.waivedFirmware ?? [])
  // A variant that names no firmware package may be older than this check.
  const isStrict = variant
    ? lock !== 'refreshed' && variant.add.firmware !== undefined && variant.drop.firmware === undefined
    : lock === 'shipped' || tolerate !== undefined
  const cure = variant
    ? `add its package to "add.firmware" in image/variants/${variant.id}.json, or the files to "waivedFirmware" there`
    : 'add its package to the group "firmware" of image/packages.json, or the files to "waivedFirmware" in kernel-config/modules.json'
  if (isStrict) {
    if (lacking !== undefined) warnOrThrow(tolerate, 'firmware', lacking, cure)
    if (stale !== undefined) warnOrThrow(tolerate, 'files', stale, 'remove it')
    return
  }
  if (lacking !== undefined) note(`${lacking}: these devices may not work${variant ? `; ${cure}` : ''}`)
  if (stale !== undefined && variant !== undefined) note(`${stale}: remove it`)
}
