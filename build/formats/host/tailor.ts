import { createHash } from 'node:crypto'
import { chmod, mkdir, rename } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { makeOnce } from '../../fs/host/mark.ts'
import { withFolderBeside, writeOutput } from '../../fs/host/output.ts'
import type { BuildContext } from '../../host/parts.ts'
import type { KitParts } from '../../kits/host/kits.ts'
import { addToOem, type OemFile } from '../../kits/host/oem.ts'
import { OVA_VERSION, packOva } from '../../kits/host/ova.ts'
import { copyDisk, growDisk } from '../../kits/host/work.ts'
import { convert, type Format, imageFile } from './formats.ts'

/** The formats whose disk can have files of one's own in OEM. */
export type DiskFormat = Format | 'ova'

/** A disk that differs from the plain image in OEM alone. */
export interface Tailored extends Pick<KitParts, 'out' | 'name' | 'key' | 'raw' | 'time'> {
  format: DiskFormat
  oem: readonly OemFile[]
  /** The files hold secrets: only the owner may read the result and its folder. */
  isSecret: boolean
}

/** Raise it when the same parts give other files. */
const VERSION = 1

/**
 * Writes such a disk, unless it is there from a build of the same parts. Nothing of it passes through the cache.
 *
 * @returns its path
 * @throws UserError when the files do not fit into OEM
 */
export async function writeTailored(request: Tailored, context: BuildContext): Promise<string> {
  const { out, name, format, oem, isSecret } = request
  await mkdir(out, { recursive: true })
  if (isSecret) await chmod(out, 0o700)
  const file = imageFile(name, format)
  const hash = createHash('sha256').update(JSON.stringify([VERSION, OVA_VERSION, request.key]))
  for (const { path, mode, bytes } of oem)
    hash.update(JSON.stringify([path, mode, bytes.length])).update(bytes)
  // The plain file of this name has the same note, so neither is taken for the other.
  const note = `.${format}.${name}.json`
  await makeOnce({ folder: out, note, key: hash.digest('hex'), files: [file] }, async () => {
    const task = context.progress.begin(`Writing ${file}`)
    await write(join(out, file), request, context)
    task.end()
  })
  return join(out, file)
}

async function write(path: string, request: Tailored, context: BuildContext): Promise<void> {
  const { format, name, raw, time } = request
  await withFolderBeside(path, async folder => {
    const disk = await (format === 'ova' ? growDisk : copyDisk)(raw, folder)
    await addToOem({ image: disk, like: raw }, request.oem, { folder, time }, context)
    const made = format === 'raw' ? disk : join(folder, basename(path))
    if (format === 'ova') await packOva(made, { name, disk, time }, folder, context)
    else if (format !== 'raw') await convert(disk, format, made, context)
    if (request.isSecret) await chmod(made, 0o600)
    context.signal?.throwIfAborted()
    await writeOutput(path, partial => rename(made, partial))
  })
}
