// Whether the image drives a server's cards and disks. The question comes before the build, so kernel-config/drivers.json
// says what the kernel has, and the variant's rules say what the image takes of that.

import type { Arch } from '#lib/architecture.ts'
import { parseForArch } from '../for-arch.ts'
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

/** `KernelDrivers` are the drivers of Orlop's kernel for PCI devices that can carry a card or a disk. */
export interface KernelDrivers {
  builtIn: string[]
  /** Each module's path, and then those of the modules that need it. */
  modules: string[][]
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

/** `parseKernelDrivers` reads kernel-config/drivers.json. @throws UserError for invalid JSON */
export function parseKernelDrivers(text: string, file: string, arch?: Arch): KernelDrivers {
  const { builtIn = [], modules = [] } = parseForArch(text, file, arch) as Record<string, string[]>
  return { builtIn, modules: modules.map(line => line.split(' ')) }
}

/** `hasDriver` tells whether rules of kernel-config/modules.json ask for a module. */
export function hasDriver(rules: readonly ModuleRule[], driver: Driver): boolean {
  const matches = (pattern: string) => isMatch(pattern, driver)
  return rules.some(({ modules, except }) => modules.some(matches) && !except.some(matches))
}

/** `judgeDriver` says whether the image, or its initrd, has a driver. One that the kernel calls otherwise is `unknown`. */
export function judgeDriver(
  { name, path: said }: Driver,
  form: 'image' | 'initrd',
  rules: ModuleRules,
  kernel: KernelDrivers | undefined,
): 'present' | 'missing' | 'unknown' {
  if (kernel?.builtIn.includes(name)) return 'present'
  const paths = kernel?.modules.find(([path]) => moduleName(path!) === name) ?? (said ? [said] : undefined)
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
