import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import { convert } from '../../formats/host/formats.ts'
import { fileBlob } from '../../fs/host/blob.ts'
import type { BuildContext } from '../../host/parts.ts'
import type { Content } from '../../rootfs/entry.ts'
import { encodeOvf } from '../text/ovf.ts'
import { type ArchiveFile, textContent, writeArchive } from './archive.ts'
import { growDisk, withWorkFolder } from './work.ts'

/** Raise it when the same disk gives another OVA. */
export const OVA_VERSION = 2

/** Writes an OVA: a tar archive with the description first, so that an importer knows what follows. */
export async function writeOva(
  out: string,
  { name, raw, time }: { name: string; raw: string; time: number },
  context: BuildContext,
): Promise<void> {
  await withWorkFolder(context, async folder => {
    await packOva(out, { name, disk: await growDisk(raw, folder), time }, folder, context)
  })
}

/** The same for a raw disk that has its final size, with a folder to work in. */
export async function packOva(
  out: string,
  { name, disk, time }: { name: string; disk: string; time: number },
  folder: string,
  context: BuildContext,
): Promise<void> {
  const names = { ovf: `${name}.ovf`, disk: `${name}-disk001.vmdk` }
  const files = await makeAppliance({ name, raw: disk, names }, folder, context)
  await writeArchive(out, files, { time, signal: context.signal })
}

/**
 * Makes the files of an appliance: its description, and its disk as a file in the folder.
 *
 * @param appliance its name, its disk as a raw image, and what the files are called
 */
export async function makeAppliance(
  { name, raw, names }: { name: string; raw: string; names: { ovf: string; disk: string } },
  folder: string,
  context: BuildContext,
): Promise<ArchiveFile[]> {
  // A VMDK holds its own name.
  const vmdk = join(folder, names.disk)
  await convert(raw, 'vmdk', vmdk, context)
  const content: Content = { kind: 'blob', ...(await fileBlob(vmdk)) }
  const capacity = (await stat(raw)).size
  const ovf = encodeOvf({ name, disk: { file: names.disk, size: content.size, capacity } })
  return [
    { name: names.ovf, content: textContent(ovf) },
    { name: names.disk, content },
  ]
}
