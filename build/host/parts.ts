import { OWN_ARCH } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import type { Progress } from '#lib/progress.ts'
import { type Binary, buildBinary, type OtherNode, outlineBinary } from '../bundle/host/binary.ts'
import type { Cache } from '../cache/host/cache.ts'
import { fetchPackages, type Servers } from '../deb/host/fetch.ts'
import { XZ_ARGUMENTS } from '../deb/host/native-xz.ts'
import { type PackageContents, unpackPackages } from '../deb/host/unpack.ts'
import { archOf, firmwareOf, type Lock, lockPath, packagesOf } from '../deb/lock.ts'
import { selectModules } from '../kernel/host/modules.ts'
import { checkKernelConfig } from '../kernel/options.ts'
import { type KernelParts, kernelParts } from '../kernel/package.ts'
import { nodeToPack } from '../node/host/locked.ts'
import { pinnedNodeOf } from '../node/host/npm.ts'
import type { Content, FileEntry, TreeEntry } from '../rootfs/entry.ts'
import { readContent } from '../rootfs/host/read-content.ts'
import { together } from '../together.ts'
import type { Tolerate } from '../tolerance.ts'
import { Tools } from '../tools/host/tools.ts'
import { type Firmware, prepareFirmware } from './firmware.ts'
import type { Inputs } from './inputs.ts'

/** No part depends on the accounts, and the lock tells the architecture. */
type PartInputs = Omit<Inputs, 'accounts' | 'arch'> & Partial<Inputs>

export interface BuildContext {
  cache: Cache
  mirrors: () => Promise<Servers>
  progress: Progress
  signal: AbortSignal | undefined
  tools: Tools
}

export interface Parts {
  binary: Binary
  /** The unpacked packages of the lock's group `root`. */
  packages: PackageContents[]
  kernel: KernelParts
  /** Kernel modules for the root and for the initrd, pruned and with their indexes. */
  modules: { image: TreeEntry[]; initrd: TreeEntry[] }
  firmware: Firmware
  /** The statically linked one, for the initrd. */
  busybox: Content
}

/** Fetches, unpacks and packs whatever the cache lacks of the parts. */
export async function prepareParts(
  request: {
    root: string
    lock: Lock
    inputs: PartInputs
    isOutline?: boolean
    toolsLock?: Lock
    tolerate?: Tolerate | undefined
  },
  without: Omit<BuildContext, 'tools'>,
): Promise<Parts & { context: BuildContext }> {
  const { root, lock, inputs, toolsLock = lock } = request
  const arch = archOf(lock)
  const groups = ['root', 'kernel', 'initrd'] as const
  const wanted = new Map(groups.flatMap(group => packagesOf(lock, group)).map(item => [item.sha256, item]))
  // The tools' packages are included, so that everything is fetched, or reported missing, in one go.
  const debs = await fetchPackages(
    [...wanted.values(), ...firmwareOf(lock), ...packagesOf(toolsLock, 'tools')],
    without,
  )
  const context = { ...without, tools: await Tools.open(toolsLock, without) }
  const xz = context.tools.command('xz', XZ_ARGUMENTS)
  const unpack = (group: string, title: string, signal: AbortSignal): Promise<PackageContents[]> =>
    unpackPackages(packagesOf(lock, group), debs, { ...context, xz, title, signal })
  const { binary, rest } = await together(without.signal, {
    binary: async signal => {
      const source = { ...context, arch, signal }
      const node =
        nodeToPack(lock.node, source) ?? (arch === OWN_ARCH ? undefined : await pinnedNodeOf(arch, source))
      if (!request.isOutline) return await buildBinary({ root, ...source, node })
      return await outlineBinary(
        root,
        node && arch !== OWN_ARCH ? await plainNode(node, context.cache) : undefined,
      )
    },
    rest: async signal => {
      // The kernel goes first, because indexing its modules is the longest step and uses only one processor.
      const kernel = await unpack('kernel', 'the kernel', signal)
      const busybox = fileOf(await unpack('initrd', 'busybox', signal), 'usr/bin/busybox', 'bin/busybox')
      const { prepared, packages, whole } = await together(signal, {
        prepared: signal => prepareKernel(kernel, inputs, { ...context, signal }, request.tolerate),
        packages: signal => unpack('root', 'packages', signal),
        whole: signal =>
          unpackPackages(firmwareOf(lock), debs, { ...context, xz, title: 'firmware', signal }),
      })
      const selection = { modules: prepared.modules, variant: inputs.variant }
      const firmware = await prepareFirmware(whole, selection, { ...context, signal })
      return { packages, busybox, firmware, ...prepared }
    },
  })
  return { binary, ...rest, context }
}

/** An outline is checked for the libraries that its Node needs, so this host's cannot stand for a foreign one. */
async function plainNode(node: OtherNode, cache: Cache): Promise<{ version: string; path: string }> {
  return { version: node.version, path: await cache.entry('node', `${node.sha256}-plain`, node.write) }
}

async function prepareKernel(
  contents: PackageContents[],
  inputs: PartInputs,
  context: BuildContext,
  tolerate: Tolerate | undefined,
): Promise<Pick<Parts, 'kernel' | 'modules'>> {
  const found = contents.find(item => item.entries.some(entry => entry.path.startsWith('boot/vmlinuz-')))
  if (found === undefined) {
    throw new UserError(
      `group kernel of ${lockPath(inputs.arch)} holds no kernel`,
      'run `npm run orlop -- lock`',
    )
  }
  const kernel = kernelParts(found)
  const configText = Buffer.from(readContent(kernel.config.content)).toString('utf8')
  checkKernelConfig(inputs.options, configText, kernel.version, tolerate)
  const select = (form: 'image' | 'initrd') =>
    selectModules(
      {
        kernel: found,
        rules: inputs.modules[form],
        drop: inputs.modules.drop,
        essential: inputs.modules.essential,
        tolerate,
        form,
        where: `kernel-config/modules.json: ${form}`,
      },
      context,
    )
  const task = context.progress.begin('Choosing kernel modules')
  const modules = { image: await select('image'), initrd: await select('initrd') }
  task.end()
  return { kernel, modules }
}

function fileOf(packages: PackageContents[], ...paths: string[]): Content {
  const entries = packages.flatMap(contents => contents.entries)
  const found = entries.find(
    (entry): entry is FileEntry => entry.type === 'file' && paths.includes(entry.path),
  )
  if (found) return found.content
  throw new UserError(`no package of the lock has ${paths[0]}`, 'see image/packages.json')
}
