import { resolve } from 'node:path'
import { type Arch, DEFAULT_ARCH } from '#lib/architecture.ts'
import { silent } from '#lib/progress.ts'
import { Cache } from '../../../build/cache/host/cache.ts'
import { openLockedTools } from '../../../build/deb/host/fallback.ts'
import type { Kit } from '../../../build/formats/host/formats.ts'
import { type BuildResult, buildImage } from '../../../build/host/image.ts'
import type { Tools } from '../../../build/tools/host/tools.ts'
import type { MachineHost } from '../../../build/vm/machine/host/machine.ts'
import { choosePrograms } from '../../../build/vm/machine/host/programs.ts'
import { busyboxOf } from '../../../build/vm/registry/host/applications.ts'
import { busyboxRegistry } from '../../../build/vm/registry/host/busybox.ts'
import { currentPace } from '../../lib/pace.ts'

/** The repository. */
export const ROOT = resolve(import.meta.dirname, '../../..')

/** `Laboratory` holds the resources that every VM test needs. */
export interface Laboratory {
  /** Of the machines. */
  arch: Arch
  cache: Cache
  tools: Tools
  host: MachineHost
  /** Folder of a registry with busybox. */
  registry: string
}

/** Opens the tools; fetches and makes what is missing. */
export async function openLaboratory(arch: Arch = DEFAULT_ARCH): Promise<Laboratory> {
  const cache = await Cache.open()
  const tools = await openLockedTools(ROOT, { cache, progress: silent }, arch)
  const host = {
    programs: choosePrograms(tools, process.env, arch),
    cacheFolder: cache.root,
    timeFactor: Math.ceil(currentPace()),
  }
  const busybox = await busyboxOf(arch, tools, { root: ROOT, cache, progress: silent })
  return { arch, cache, tools, host, registry: await busyboxRegistry(tools, cache, busybox) }
}

/**
 * `testImage` returns the image of this checkout, and builds it when it is not there yet. `bothSlots` puts the same
 * system into slot b, so that there is something to fall back to. `quick` asks for the image that `npm start` boots.
 */
export async function testImage(
  options: {
    arch?: Arch | undefined
    bothSlots?: boolean
    quick?: boolean
    formats?: ('qcow2' | 'vmdk')[]
    kits?: Kit[]
  } = {},
): Promise<BuildResult> {
  return await buildImage({
    root: ROOT,
    out: process.env.ORLOP_OUT || resolve(ROOT, 'out'),
    cache: await Cache.open(),
    progress: silent,
    ...options,
  })
}
