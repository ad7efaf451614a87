// Whether the image drives a server's cards and disks. The question comes before the build, so kernel-config/drivers.json
// says what the kernel has, and the variant's rules say what the image takes of that.

import { type Arch, DEFAULT_ARCH } from '#lib/architecture.ts'
import KERNEL from '../../kernel-config/drivers.json' with { type: 'json' }
import { moduleName } from '../kernel/index.ts'
import type { ModuleRule, ModuleRules } from '../kernel/rules.ts'
import { compileGlob } from '../rootfs/glob.ts'
import { linesOf } from './script.ts'

/** `Driver` is the module of the PCI device behind a card or a disk. */
export interface Driver {
  name: string
  /** Such as `drivers/net/ethernet/intel/igb/igb`. Empty if the server has not said. */
  path: string
}

/** Devices of Hyper-V and Xen are on no PCI bus, and the image has their drivers. A built-in driver may have no module. */
export const DRIVER_COMMAND = `for entry in /sys/class/net/* /sys/block/*; do
  [ -e "$entry/device" ] || continue
  place=$(readlink -f "$entry/device")
  while [ -n "$place" ] && [ ! -e "$place/config" ]; do place=\${place%/*}; done
  module=$(readlink "$place/driver/module" || readlink "$place/driver") && echo "\${entry##*/} \${module##*/}"
done`

/** `readDrivers` returns the drivers by the names of cards and disks. A line has a driver's name, or its file. */
export function readDrivers(text: string | undefined): Map<string, Driver> {
  const entries = linesOf(text).flatMap(line => {
    const [, device, folder, name] =
      /^(\S+) (?:\S*?\/kernel\/((?:[\w.-]+\/)*))?([\w-]{1,56})(?:\.ko\b|$)/.exec(line) ?? []
    const driver = { name: moduleName(name ?? ''), path: folder === undefined ? '' : folder + name }
    return name === undefined ? [] : [[device!, driver] as const]
  })
  return new Map(entries)
}

/** `hasDriver` tells whether rules of kernel-config/modules.json ask for a module. */
export function hasDriver(rules: readonly ModuleRule[], driver: Driver): boolean {
  const matches = (pattern: string) => isMatch(pattern, driver)
  return rules.some(({ modules, except }) => modules.some(matches) && !except.some(matches))
}

/** `judgeDriver` says whether the image, or its initrd, has a driver. One that the kernel calls otherwise is `unknown`. */
export function judgeDriver(
  name: string,
  form: 'image' | 'initrd',
  rules: ModuleRules,
  arch: Arch = DEFAULT_ARCH,
): 'present' | 'missing' | 'unknown' {
  if ([...KERNEL.builtIn, ...KERNEL[`builtIn [${arch}]`]].includes(name)) return 'present'
  // A line has a module's path, and then those of the modules that need it.
  const lines = [...KERNEL.modules, ...KERNEL[`modules [${arch}]`]].map(line => line.split(' '))
  const paths = lines.find(([path]) => moduleName(path!) === name)
  const dropped = (rules.drop ?? []).flatMap(({ names }) => names)
  const isTaken = (path: string) => {
    const driver = { name: moduleName(path), path }
    return hasDriver(rules[form], driver) && !dropped.some(pattern => isMatch(pattern, driver))
  }
  if ((paths ?? [name]).some(isTaken)) return 'present'
  return paths === undefined ? 'unknown' : 'missing'
}

function isMatch(pattern: string, { name, path }: Driver): boolean {
  return pattern.includes('/')
    ? compileGlob(pattern).test(path)
    : compileGlob(pattern.replaceAll('-', '_')).test(name)
}
