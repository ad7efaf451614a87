import { copyFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { replaceFile } from '#lib/host/durable.ts'
import { readText } from '#lib/host/text.ts'
import { convert } from '../../formats/host/formats.ts'
import { fileBlob } from '../../fs/host/blob.ts'
import type { BuildContext } from '../../host/parts.ts'
import { baseMac, encodeCatalogue, encodeMetadata, type Provider } from '../text/boxes.ts'
import { type ArchiveFile, textContent, writeArchive } from './archive.ts'
import { replaceOem } from './oem.ts'
import { makeAppliance } from './ova.ts'
import { growDisk, withWorkFolder } from './work.ts'

export interface VagrantParts {
  /** The folder that becomes the project. */
  folder: string
  /** `image/vagrant`. */
  templates: string
  version: string
  raw: string
  time: number
  /** Where Vagrant will fetch the boxes; by default from `folder`. */
  url: string | undefined
}

/** Files of the project that are copied as they are. */
const PROJECT = ['Vagrantfile', 'config.rb.sample', 'user-data.sample']
const PROVIDERS = ['virtualbox', 'libvirt'] as const
const CATALOGUE = 'orlop.json'
const BOXES: Record<Provider, string> = {
  virtualbox: 'orlop-virtualbox.box',
  libvirt: 'orlop-libvirt.box',
}

/** The templates from which, with the image, the project is built. */
export const VAGRANT_TEMPLATES: readonly string[] = [...PROJECT, 'box/Vagrantfile', 'box/cloud-config.yml']
/** Everything in the project's folder. */
export const VAGRANT_FILES: readonly string[] = [...Object.values(BOXES), CATALOGUE, ...PROJECT]

/**
 * Makes a project of Vagrant: boxes for VirtualBox and libvirt, their catalogue, and the files by which `vagrant up`
 * starts a cluster. The disk of the boxes is the image with Vagrant's public keys on its OEM partition.
 */
export async function writeVagrant(parts: VagrantParts, context: BuildContext): Promise<void> {
  const { folder, templates, time } = parts
  await withWorkFolder(context, async work => {
    const raw = await growDisk(parts.raw, work)
    const keys = 'cloud-config.yml'
    await copyFile(join(templates, 'box', keys), join(work, keys))
    await replaceOem({ image: raw, like: parts.raw }, { folder: work, name: keys, time }, context)
    for (const provider of PROVIDERS) {
      const files = [
        ...(await describeBox(provider, raw, parts)),
        ...(await DISKS[provider](raw, work, context)),
      ]
      await writeArchive(join(folder, BOXES[provider]), files, { time, signal: context.signal })
    }
  })
  for (const name of PROJECT) await replaceFile(join(folder, name), await readText(join(templates, name)))
  await replaceFile(join(folder, CATALOGUE), await describeBoxes(parts))
}

/** The disk of a box and what describes it, by the names that each provider opens. */
const DISKS: Record<Provider, (raw: string, work: string, context: BuildContext) => Promise<ArchiveFile[]>> =
  {
    virtualbox: async (raw, work, context) => {
      const names = { ovf: 'box.ovf', disk: 'box-disk001.vmdk' }
      return await makeAppliance({ name: 'orlop', raw, names }, work, context)
    },
    libvirt: async (raw, work, context) => {
      const image = join(work, 'box.img')
      await convert(raw, 'qcow2', image, context)
      return [{ name: 'box.img', content: { kind: 'blob', ...(await fileBlob(image)) } }]
    },
  }

async function describeBox(
  provider: Provider,
  raw: string,
  { templates, raw: image }: VagrantParts,
): Promise<ArchiveFile[]> {
  const settings = await readText(join(templates, 'box/Vagrantfile'))
  const mac = baseMac((await fileBlob(image)).sha256)
  return [
    { name: 'metadata.json', content: textContent(encodeMetadata(provider, (await stat(raw)).size)) },
    { name: 'Vagrantfile', content: textContent(settings.replace('BASE_MAC', mac)) },
  ]
}

async function describeBoxes({ folder, version, url }: VagrantParts): Promise<string> {
  const base = (url ?? pathToFileURL(folder).href).replace(/\/+$/, '')
  const boxes = PROVIDERS.map(async provider => {
    const name = BOXES[provider]
    return { provider, url: `${base}/${name}`, sha256: (await fileBlob(join(folder, name))).sha256 }
  })
  return encodeCatalogue(version, await Promise.all(boxes))
}
