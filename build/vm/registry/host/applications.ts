import { createHash } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { type Arch, OWN_ARCH } from '#lib/architecture.ts'
import { type FallbackContext, fetchImageOrRefresh } from '../../../deb/host/fallback.ts'
import { fetchPackages } from '../../../deb/host/fetch.ts'
import { readLock } from '../../../deb/host/repository.ts'
import { supplyOf } from '../../../deb/host/supply.ts'
import { unpackPackages } from '../../../deb/host/unpack.ts'
import { type Lock, packagesOf } from '../../../deb/lock.ts'
import type { FileEntry } from '../../../rootfs/entry.ts'
import { readContent } from '../../../rootfs/host/read-content.ts'
import type { Tools } from '../../../tools/host/tools.ts'
import { layOut } from '../../../tools/layout.ts'
import { APPLICATIONS, type Application, BASE_FILES, UNUSED } from '../applications.ts'
import { busyboxFiles, busyboxImage, imageOf, type LayerFile, type RegistryImage } from '../image.ts'
import { type Busybox, busyboxRegistry, EPOCH, ownBusybox } from './busybox.ts'
import { writeRegistry } from './folder.ts'

type Context = Omit<FallbackContext, 'supply'>

/** To be raised with every change of how recipes become images. */
const FORMAT = 1

/** The registry for machines that start now. The applications hide the public images, so they must be asked for. */
export async function chooseRegistry(tools: Tools, context: Context, arch: Arch = OWN_ARCH): Promise<string> {
  return process.env.ORLOP_TEST_IMAGES === '1'
    ? await applicationRegistry(tools, context, arch)
    : await busyboxRegistry(tools, context.cache, await busyboxOf(arch, tools, context))
}

/** The folder of a registry that holds busybox and the applications, each under any tag. */
export async function applicationRegistry(
  tools: Tools,
  context: Context,
  arch: Arch = OWN_ARCH,
  applications: readonly Application[] = APPLICATIONS,
): Promise<string> {
  const lock = await readLock(context.root, { arch })
  const busybox = (await busyboxOf(arch, tools, context)).bytes
  const recipes = applications.map(one => [one, `${one.unused}`, packagesOf(lock, one.group)])
  const key = createHash('sha256')
    .update(JSON.stringify([FORMAT, recipes, BASE_FILES, `${UNUSED}`]))
    .update(busybox)
  return await context.cache.entry('registry', key.digest('hex'), async path => {
    const applets = (await tools.run('busybox', ['--list'])).stdout.trim().split('\n')
    const base = [...busyboxFiles(busybox, applets), ...BASE_FILES]
    const images: Record<string, RegistryImage> = {
      'library/busybox:*': await busyboxImage(busybox, applets, EPOCH, arch),
    }
    for (const one of applications) {
      const files = [...base, ...(await packageFiles(one, lock, context)), ...one.files]
      images[`${one.repository}:*`] = await imageOf(files, one.settings, one.repository, EPOCH, arch)
    }
    await writeRegistry(path, images)
  })
}

/** For another architecture than this host's, it is the one in the initrd of a quick build. */
export async function busyboxOf(arch: Arch, tools: Tools, context: Context): Promise<Busybox> {
  if (arch === OWN_ARCH) return await ownBusybox(tools)
  const supply = supplyOf(context.root, context)
  const tracked = await readLock(context.root, { arch, maySubstitute: true })
  const lock = await fetchImageOrRefresh(tracked, undefined, { ...context, supply })
  const packages = packagesOf(lock, 'initrd')
  const debs = await fetchPackages(packages, { ...context, mirrors: supply(lock) })
  const file = layOut(await unpackPackages(packages, debs, context)).get('usr/bin/busybox') as FileEntry
  return { arch, bytes: Buffer.from(readContent(file.content)) }
}

async function packageFiles(application: Application, lock: Lock, context: Context): Promise<LayerFile[]> {
  const packages = packagesOf(lock, application.group)
  const debs = await fetchPackages(packages, { ...context, mirrors: supplyOf(context.root, context)(lock) })
  const contents = await unpackPackages(packages, debs, { ...context, title: application.repository })
  const files: LayerFile[] = []
  for (const [name, entry] of layOut(contents)) {
    if (UNUSED.test(name) || application.unused.test(name)) continue
    const { mode } = entry
    if (entry.type === 'directory') files.push({ name, type: 'directory', mode })
    else if (entry.type === 'symlink') files.push({ name, type: 'symlink', mode, linkname: entry.target })
    else if (entry.type === 'file') {
      const content = entry.content.kind === 'blob' ? await readFile(entry.content.path) : entry.content.bytes
      files.push({ name, type: 'file', mode, content })
    }
  }
  return files
}
