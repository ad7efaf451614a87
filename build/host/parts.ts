import { UserError } from '#lib/errors.ts'
import type { Progress } from '#lib/progress.ts'
import { type Binary, buildBinary, outlineBinary } from '../bundle/host/binary.ts'
import type { Cache } from '../cache/host/cache.ts'
import { fetchPackages, type Servers } from '../deb/host/fetch.ts'
import { XZ_ARGUMENTS } from '../deb/host/native-xz.ts'
import { type PackageContents, unpackPackages } from '../deb/host/unpack.ts'
import { firmwareOf, type Lock, packagesOf } from '../deb/lock.ts'
import { selectModules } from '../kernel/host/modules.ts'
import { checkKernelConfig } from '../kernel/options.ts'
import { type KernelParts, kernelParts } from '../kernel/package.ts'
import { nodeToPack } from '../node/host/locked.ts'
import type { Content, FileEntry, TreeEntry } from '../rootfs/entry.ts'
import { readContent } from '../rootfs/host/read-content.ts'
import { together } from '../together.ts'
import { Tools } from '../tools/host/tools.ts'
import { type Firmware, prepareFirmware } from './firmware.ts'
import type { Inputs } from './inputs.ts'

/** No part depends on the accounts. */
type PartInputs = Omit<Inputs, 'accounts'> & Partial<Pick<Inputs, 'accounts'>>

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
  request: { root: string; lock: Lock; inputs: PartInputs; isOutline?: boolean },
  without: Omit<BuildContext, 'tools'>,
): Promise<Parts & { context: BuildContext }> {
  const { root, lock, inputs } = request
  const groups = ['root', 'kernel', 'initrd'] as const
  const wanted = new Map(groups.flatMap(group => packagesOf(lock, group)).map(item => [item.sha256, item]))
  // The tools' packages are included, so that everything is fetched, or reported missing, in one go.
  const debs = await fetchPackages(
    [...wanted.values(), ...firmwareOf(lock), ...packagesOf(lock, 'tools')],
    without,
  )
  const context = { ...without, tools: await Tools.open(lock, without) }
  const xz = context.tools.command('xz', XZ_ARGUMENTS)
  const unpack = (group: string, title: string, signal: AbortSignal): Promise<PackageContents[]> =>
    unpackPackages(packagesOf(lock, group), debs, { ...context, xz, title, signal })
  const { binary, rest } = await together(without.signal, {
    binary: signal =>
      request.isOutline
        ? outlineBinary(root)
        : buildBinary({ root, ...context, signal, node: nodeToPack(lock.node, { ...context, signal }) }),
    rest: async signal => {
      // The kernel goes first, because indexing its modules is the longest step and uses only one processor.
      const kernel = await unpack('kernel', 'the kernel', signal)
      const busybox = fileOf(await unpack('initrd', 'busybox', signal), 'usr/bin/busybox', 'bin/busybox')
      const { prepared, packages, whole } = await together(signal, {
        prepared: signal => prepareKernel(kernel, inputs, { ...context, signal }),
        packages: signal => unpack('root', 'packages', signal),
        whole: signal =>
          unpackPackages(firmwareOf(lock), debs, { ...context, xz, title: 'firmware', signal }),
      })
      const wish = { modules: prepared.modules, variant: inputs.variant }
      const firmware = await prepareFirmware(whole, wish, { ...context, signal })
      return { packages, busybox, firmware, ...prepared }
    },
  })
  return { binary, ...rest, context }
}

async function prepareKernel(
  contents: PackageContents[],
  inputs: PartInputs,
  context: BuildContext,
): Promise<Pick<Parts, 'kernel' | 'modules'>> {
  const found = contents.find(item => item.entries.some(entry => entry.path.startsWith('boot/vmlinuz-')))
  if (found === undefined) {
    throw new UserError(
      'group kernel of image/packages.lock.json holds no kernel',
      'run `npm run orlop -- lock`',
    )
  }
  const kernel = kernelParts(found)
  const configText = Buffer.from(readContent(kernel.config.content)).toString('utf8')
  checkKernelConfig(inputs.options, configText, kernel.version)
  const select = (form: 'image' | 'initrd') =>
    selectModules(
      {
        kernel: found,
        rules: inputs.modules[form],
        drop: inputs.modules.drop,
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
