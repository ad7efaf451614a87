import { dirname, join } from 'node:path'

/**
 * Programs of ours that run in a process or a thread of their own. In a checkout they are these sources; the npm
 * package holds a bundle of each, because Node runs no TypeScript below node_modules.
 */
export const PROGRAMS = {
  orlop: 'build/cli/main.ts',
  builder: 'build/cluster/builder/main.ts',
  console: 'build/vm/machine/host/console-relay.ts',
  discovery: 'daemons/discovery/main.ts',
  etcd: 'daemons/etcd/main.ts',
  fleetctl: 'daemons/fleetctl/main.ts',
  laptop: 'build/cli/host/laptop.ts',
  nightly: 'build/cluster/nightly/main.ts',
  packer: 'build/bundle/host/packer.ts',
  registry: 'build/vm/registry/main.ts',
  switch: 'build/vm/switch/host/main.ts',
  unpack: 'build/deb/host/unpack-worker.ts',
} as const

/** Folder of the bundles in the package. It takes the place of a checkout's `build` and has no subfolders. */
export const BUNDLES = 'dist'
/** Name of the file there that holds the daemons' bundles, which are packed into the image's binary. */
export const DAEMONS = 'daemons.json'
/** Name of the file there that has `{ version, integrity }` by name for the npm packages that a build needs beside ours. */
export const BUILD_PACKAGES = 'build-packages.json'
/** The npm packages that a build imports and that are not bundled, with theirs. */
export const BUILD_LIBRARIES: readonly string[] = ['openpgp', 'eckey-utils']

/** True when running from the npm package. */
export const isPackage: boolean = import.meta.filename.endsWith('.js')

/** The folder that holds image/ and kernel-config/: the checkout, or the package where it is installed. */
export const root: string = dirname(import.meta.dirname)

/** The file that Node runs for a program. */
export function programFile(name: keyof typeof PROGRAMS): string {
  return isPackage ? join(root, BUNDLES, `${name}.js`) : join(root, PROGRAMS[name])
}
