import { createHash } from 'node:crypto'
import { mkdir, rm, stat } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { replaceFile } from '#lib/host/durable.ts'
import { convert, FORMATS, type Format, imageFile } from '../../formats/host/formats.ts'
import { isUntouched, type Mark, makeOnce, markOf, readNote } from '../../fs/host/mark.ts'
import { hashOf } from '../../rootfs/content.ts'
import { composeDisk, type DiskContext, type DiskRequest } from './disk.ts'

/** Images as files: paths by format; `raw` is sparse. */
export type ImageFiles = { raw: string } & Partial<Record<Format, string>>

export interface ImagesRequest {
  out: string
  /** The name of the image, without a file extension. */
  name: string
  disk: Omit<DiskRequest, 'out'>
  /** Formats to write in addition to raw. */
  formats: Exclude<Format, 'raw'>[]
  /** Identifies the system in the image, regardless of its compression. */
  identity: string
}

/** Raise it when the same parts give another disk. */
const DISK_FORMAT = 3

/**
 * Writes the raw image and the formats asked for, unless they are there from a build of the same parts.
 *
 * @returns the files, and a key of all that decides their bytes
 */
export async function writeImages(
  request: ImagesRequest,
  context: DiskContext,
): Promise<{ images: ImageFiles; key: string }> {
  const { out, name, identity } = request
  await mkdir(out, { recursive: true })
  const base = join(out, name)
  const key = imageKey(request, context)
  const stamp = await readStamp(out, name)
  const images: ImageFiles = { raw: `${base}.raw` }
  if (stamp?.key !== key || !(await isUntouched(images.raw, stamp))) {
    await rm(stampPath(out, name), { force: true })
    await composeDisk({ ...request.disk, out: images.raw }, context)
    for (const format of FORMATS.filter(one => one !== 'raw'))
      await rm(imageFile(base, format), { force: true })
    const written: Stamp = { key, identity, ...(await markOf(images.raw)) }
    await replaceFile(stampPath(out, name), `${JSON.stringify(written)}\n`)
  }
  for (const format of request.formats) {
    const path = imageFile(base, format)
    images[format] = path
    // A file of this name may also be one with a guest agent.
    await makeOnce(
      { folder: out, note: `.${format}.${name}.json`, key, files: [basename(path)] },
      async () => {
        const task = context.progress.begin(`Converting to ${format}`)
        await convert(images.raw, format, path, context)
        task.end(`${((await stat(path)).size / 1e6).toFixed(1)} MB`)
      },
    )
  }
  return { images, key }
}

/** The raw images of these names that are there as a build left them and hold this system. */
export async function imagesOf(identity: string, out: string, names: readonly string[]): Promise<string[]> {
  const found: string[] = []
  for (const name of names) {
    const stamp = await readStamp(out, name)
    const path = join(out, `${name}.raw`)
    if (stamp?.identity === identity && (await isUntouched(path, stamp))) found.push(path)
  }
  return found
}

function imageKey({ disk }: ImagesRequest, context: DiskContext): string {
  const { slots, sizes, words, time, grubConfig, owner } = disk
  const contents = [slots.a, ...(slots.b ? [slots.b] : [])].map(slot => [
    slot.version,
    slot.root.sha256,
    hashOf(slot.vmlinuz),
    hashOf(slot.initrd),
  ])
  const parts = [
    DISK_FORMAT,
    basename(context.tools.folder),
    contents,
    sizes,
    words,
    time,
    hashOf(grubConfig),
    // The owner's key and certificate are covered by the signed kernel.
    ...[...(owner?.variables ?? [])].map(([name, bytes]) => [name, bytes.toString('base64')]),
  ]
  return createHash('sha256').update(JSON.stringify(parts)).digest('hex')
}

/** The record that a build writes next to an image. */
interface Stamp extends Mark {
  /** A hash of all inputs that determine the image's bytes. */
  key: string
  identity?: string
}

function stampPath(out: string, name: string): string {
  return join(out, `${name}.json`)
}

async function readStamp(out: string, name: string): Promise<Stamp | undefined> {
  return await readNote<Stamp>(stampPath(out, name))
}
