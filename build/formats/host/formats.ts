import { open } from 'node:fs/promises'
import { basename } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { writeOutput } from '../../fs/host/output.ts'
import { readExactly } from '../../fs/host/sparse.ts'
import type { ToolRunner } from '../../fs/runner.ts'
import { VHD_COOKIE, VHD_FOOTER_BYTES } from '../headers.ts'
import { type ConvertContext, settleVhd, writeGce, writeGzip, writeXz } from './clouds.ts'
import { settleVmdk } from './vmdk.ts'

/** Forms of a disk image. raw is what all others are made of. */
export const FORMATS = ['raw', 'qcow2', 'vmdk', 'vhd', 'gce', 'raw.xz', 'raw.gz'] as const
export type Format = (typeof FORMATS)[number]

/** Files that are made out of an image for one way to start it. */
export const KITS = ['ova', 'vagrant', 'pxe', 'iso'] as const
export type Kit = (typeof KITS)[number]

/**
 * The qemu-img options for each format. qcow2 uses zlib, since not every importer reads zstd. VMDK uses the form that
 * VirtualBox and VMware import, compressed and written once. Azure takes only a fixed VHD of whole MiB, so its size must
 * not be rounded to a geometry.
 */
const OPTIONS = {
  qcow2: ['-O', 'qcow2', '-c', '-o', 'compression_type=zlib,compat=1.1'],
  vmdk: ['-O', 'vmdk', '-o', 'subformat=streamOptimized,adapter_type=lsilogic'],
  vhd: ['-O', 'vpc', '-o', 'subformat=fixed,force_size=on'],
}
const PACKERS = { gce: writeGce, 'raw.xz': writeXz, 'raw.gz': writeGzip }

/** In the primary GPT header, sector 1. */
const DISK_GUID_OFFSET = 512 + 56

/** The format or kit of that name. @throws UserError naming the known ones */
export function parseFormat(name: string): Format | Kit {
  const all = [...FORMATS, ...KITS]
  const format = all.find(known => known === name)
  if (format === undefined)
    throw new UserError(`unknown image format '${name}'`, `known formats: ${all.join(', ')}`)
  return format
}

/** The name of an image's file. GCE wants one that ends in `.tar.gz`. */
export function imageFile(name: string, format: Format | 'ova'): string {
  return `${name}.${format === 'gce' ? 'gce.tar.gz' : format}`
}

function isPacked(format: Format): format is keyof typeof PACKERS {
  return format in PACKERS
}

/** Converts a raw image. Same image and tools, same bytes: -m 1 because parallel writes would change the order. */
export async function convert(
  raw: string,
  format: Exclude<Format, 'raw'>,
  out: string,
  context: ConvertContext,
): Promise<void> {
  await writeOutput(out, async partial => {
    if (isPacked(format)) return await PACKERS[format](raw, partial, context)
    const args = ['convert', '-f', 'raw', ...OPTIONS[format], '-m', '1', raw, partial]
    await context.tools.run('qemu-img', args, { signal: context.signal })
    if (format === 'vhd') await settleVhd(partial, await diskGuid(raw))
    if (format === 'vmdk')
      await settleVmdk(partial, { id: (await diskGuid(raw)).toString('hex', 0, 4), name: basename(out) })
  })
}

/** The disk's GUID follows from its content. */
async function diskGuid(raw: string): Promise<Buffer> {
  await using file = await open(raw, 'r')
  return await readExactly(file, DISK_GUID_OFFSET, 16)
}

/** Tells the format of an image by its first or last bytes. GCE's archive counts as `raw.gz`. */
export async function detectFormat(path: string): Promise<Format> {
  await using file = await open(path, 'r')
  const { size } = await file.stat()
  if (size < 512) throw new UserError(`${path} is not a disk image: it has ${size} bytes`)
  const magic = (await readExactly(file, 0, 4)).toString('latin1')
  if (magic === 'QFI\xfb') return 'qcow2'
  if (magic === 'KDMV') return 'vmdk'
  if (magic === '\xfd7zX') return 'raw.xz'
  if (magic.startsWith('\x1f\x8b')) return 'raw.gz'
  const cookie = await readExactly(file, size - VHD_FOOTER_BYTES, VHD_COOKIE.length)
  return cookie.toString('latin1') === VHD_COOKIE ? 'vhd' : 'raw'
}

/** Converts an image of another format to raw. @throws UserError for a compressed one */
export async function toRaw(
  path: string,
  format: Exclude<Format, 'raw'>,
  out: string,
  tools: ToolRunner,
): Promise<void> {
  if (isPacked(format))
    throw new UserError(`${path} is compressed`, 'unpack it first, or name the .raw image')
  await tools.run('qemu-img', ['convert', '-f', format === 'vhd' ? 'vpc' : format, '-O', 'raw', path, out])
}
