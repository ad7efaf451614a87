import type { ModuleRule } from '../kernel/rules.ts'
import { compileGlob } from '../rootfs/glob.ts'
import { linesOf } from './script.ts'

/** `Driver` is the module of the PCI device behind a card or a disk. */
export interface Driver {
  name: string
  /** Such as `drivers/net/ethernet/intel/igb/igb`. */
  path: string
}

/** Devices of Hyper-V and Xen are on no PCI bus, and the image has their drivers. */
export const DRIVER_COMMAND = `for entry in /sys/class/net/* /sys/block/*; do
  [ -e "$entry/device" ] || continue
  place=$(readlink -f "$entry/device")
  while [ -n "$place" ] && [ ! -e "$place/config" ]; do place=\${place%/*}; done
  module=$(readlink "$place/driver/module") && echo "\${entry##*/} $(modinfo -n "\${module##*/}")"
done`

/** `readDrivers` returns the drivers by the names of cards and disks. One that is built into the old kernel is left out. */
export function readDrivers(text: string | undefined): Map<string, Driver> {
  const entries = linesOf(text).flatMap(line => {
    const [, device, path, name] = /^(\S+) \S*?\/kernel\/((?:[\w.-]+\/)*([\w-]+))\.ko\b/.exec(line) ?? []
    return name === undefined ? [] : [[device!, { name: name.replaceAll('-', '_'), path: path! }] as const]
  })
  return new Map(entries)
}

/** `hasDriver` tells whether rules of kernel-config/modules.json ask for a module. */
export function hasDriver(rules: readonly ModuleRule[], { name, path }: Driver): boolean {
  const matches = (pattern: string): boolean =>
    pattern.includes('/')
      ? compileGlob(pattern).test(path)
      : compileGlob(pattern.replaceAll('-', '_')).test(name)
  return rules.some(({ modules, except }) => modules.some(matches) && !except.some(matches))
}
