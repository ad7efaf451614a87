import { extname, resolve } from 'node:path'
import type { Arch } from '#lib/architecture.ts'
import { Cache } from '../../cache/host/cache.ts'
import { buildImage } from '../../host/image.ts'
import type { DiskFormat } from '../../vm/machine/arguments.ts'
import { type Arguments, type CliContext, UsageError } from '../command.ts'

export interface ChosenImage {
  disk: { base: string; format: DiskFormat }
  /** Images of the same system: a machine that began from any of them needs no new disk. */
  twins: string[]
}

const FORMATS: Readonly<Record<string, DiskFormat>> = {
  '.raw': 'raw',
  '.img': 'raw',
  '.qcow2': 'qcow2',
  '.vmdk': 'vmdk',
}

/**
 * The image that the command line names, else that of this checkout: the released one if `orlop build` has made it,
 * else one that is quick to build.
 */
export async function chooseImage(parsed: Arguments, context: CliContext, arch?: Arch): Promise<ChosenImage> {
  const given = parsed.text('image')
  if (given !== undefined) {
    const format = FORMATS[extname(given)]
    if (format === undefined)
      throw new UsageError(`--image ${given}: the name must end in .raw, .img, .qcow2 or .vmdk`)
    const base = resolve(given)
    return { disk: { base, format }, twins: [base] }
  }
  const { root, out, progress, signal } = context
  const { images, twins } = await buildImage({
    root,
    out,
    arch,
    cache: await Cache.open(),
    progress,
    signal,
    quick: true,
    version: parsed.has('version') ? parsed.text('version') : undefined,
  })
  return { disk: { base: images.raw, format: 'raw' }, twins }
}
