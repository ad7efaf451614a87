// The files in the output of `docker save`: Docker's manifest.json, and beside it an OCI image layout.

import { ARCHITECTURES, type Arch, DEFAULT_ARCH } from '../../architecture.ts'
import { platformOf } from './image.ts'

/** containerd's store nests an image's own index in that of the archive. */
const DEPTH_MAX = 4

/** `Layout` reads the files of an archive. */
export interface Layout {
  has(name: string): boolean
  json(name: string): Promise<unknown>
}

/** The names of an image's files. */
interface Parts {
  config: string
  layers: string[]
}

interface Descriptor {
  digest: string
  platform?: { variant?: string }
}

/**
 * `partsOf` finds the image for the machines' platform, or else the one that manifest.json names. Of an image for
 * several platforms, containerd's store names that of the computer there, and the others only in the index.
 */
export async function partsOf(layout: Layout, arch: Arch = DEFAULT_ARCH): Promise<Parts> {
  const [{ Config, Layers }] = (await layout.json('manifest.json')) as [{ Config: string; Layers?: string[] }]
  const named = { config: Config, layers: Layers ?? [] }
  // The index is not asked first, since Docker 25.0 wrote manifests without layers there.
  if (await fits(layout, named, arch)) return named
  return (await search(layout, 'index.json', DEPTH_MAX, arch)) ?? named
}

/** An index also lists platforms whose files the computer never pulled. */
async function search(layout: Layout, name: string, depth: number, arch: Arch): Promise<Parts | undefined> {
  if (depth === 0 || !layout.has(name)) return undefined
  const { manifests, config, layers } = (await layout.json(name)) as {
    manifests?: Descriptor[] | null
    config?: Descriptor
    layers?: Descriptor[] | null
  }
  if (config !== undefined) {
    const parts = { config: pathOf(config), layers: (layers ?? []).map(pathOf) }
    return (await fits(layout, parts, arch)) ? parts : undefined
  }
  // A variant such as v3 needs instructions that a machine may lack.
  const { baseline } = ARCHITECTURES[arch]
  for (const manifest of manifests ?? []) {
    if ((manifest.platform?.variant ?? baseline) !== baseline) continue
    const parts = await search(layout, pathOf(manifest), depth - 1, arch)
    if (parts !== undefined) return parts
  }
  return undefined
}

async function fits(layout: Layout, { config, layers }: Parts, arch: Arch): Promise<boolean> {
  if (![config, ...layers].every(name => layout.has(name))) return false
  const { os, architecture } = (await layout.json(config)) as { os?: string; architecture?: string }
  return `${os}/${architecture}` === platformOf(arch)
}

function pathOf({ digest }: Descriptor): string {
  return `blobs/${digest.replace(':', '/')}`
}
