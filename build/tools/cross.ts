// The tools with which a host builds and runs images of another architecture.

import { ARCHITECTURES, type Arch, libraryFolder, OWN_ARCH } from '#lib/architecture.ts'
import { archOf, type Lock, type LockedPackage, packagesOf } from '../deb/lock.ts'

/** The groups of the host's lock: its tools, and the emulators and binutils for other architectures. */
export const HOST_GROUPS = ['tools', 'cross-host']
/** The group of the target's lock: its boot loader, and the libraries on which its Node runs. */
export const TARGET_GROUP = 'cross-target'

/** A lock whose group `tools` has the packages of both. No two of them share a path. */
export function crossLock(host: Lock, target: Lock): Lock {
  const own = new Set(HOST_GROUPS.flatMap(group => packagesOf(host, group)))
  // The snapshot service finds a package by the date of its own lock.
  const foreign = packagesOf(target, TARGET_GROUP).map(
    (item): LockedPackage => ({
      date: target.suites.find(({ name }) => name === item.suite)!.date,
      ...item,
      name: `${item.name}:${archOf(target)}`,
    }),
  )
  const packages = [...own, ...foreign]
  return { ...host, groups: { tools: packages.map(({ name }) => name) }, packages }
}

/** The name of a program of binutils that handles an architecture's files. */
export function binutil(name: string, arch: Arch): string {
  return arch === OWN_ARCH ? name : `${ARCHITECTURES[arch].multiarch}-${name}`
}

/** The words before a program of an architecture that make it run here: none, or QEMU with that loader. */
export function emulatorWords(tree: string, arch: Arch): string[] {
  if (arch === OWN_ARCH) return []
  const { machine, loader } = ARCHITECTURES[arch]
  const libraries = ['--inhibit-cache', '--library-path', `${tree}/${libraryFolder(arch)}`]
  return [`${tree}/usr/bin/qemu-${machine}`, `${tree}/usr${loader}`, ...libraries]
}
