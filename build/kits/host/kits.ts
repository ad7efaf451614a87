import { createHash } from 'node:crypto'
import { join } from 'node:path'
import type { Arch } from '#lib/architecture.ts'
import { replaceFile } from '#lib/host/durable.ts'
import type { SlotContent } from '../../disk/host/disk.ts'
import type { Kit } from '../../formats/host/formats.ts'
import { makeOnce } from '../../fs/host/mark.ts'
import { readData } from '../../host/data.ts'
import type { BuildContext } from '../../host/parts.ts'
import { writeInstallFile } from './install.ts'
import { writeIso } from './iso.ts'
import { writeNetbootInitrd, writeNetbootKernel } from './netboot.ts'
import { OVA_VERSION, writeOva } from './ova.ts'
import { VAGRANT_FILES, VAGRANT_TEMPLATES, writeVagrant } from './vagrant.ts'

export interface KitParts {
  /** The repository, whose `image/vagrant` is used. */
  root: string
  out: string
  /** The name of the image, such as `orlop-0.1.0`. */
  name: string
  /** A hash of all inputs that determine the raw image's bytes. */
  key: string
  arch?: Arch | undefined
  raw: string
  /** Contents of its first slot. */
  slot: SlotContent
  /** The timestamp of all files, in seconds since the epoch. */
  time: number
  /** Where Vagrant will fetch the boxes; by default from the folder they are built in. */
  boxUrl: string | undefined
}

export type KitFiles = Partial<Record<Kit, string[]>>

interface Recipe {
  /** Raise it when the same parts give other files. */
  version: number
  /** In the folder of finished files. */
  files: string[]
  /** Inputs that decide the files beside the image. */
  also?: () => Promise<unknown>
  make(context: BuildContext): Promise<void>
}

const RECIPES: Record<Kit, (parts: KitParts) => Recipe> = {
  ova: parts => ({
    version: OVA_VERSION,
    files: [`${parts.name}.ova`],
    make: context => writeOva(join(parts.out, `${parts.name}.ova`), parts, context),
  }),
  vagrant: parts => {
    const folder = join(parts.out, 'vagrant')
    const templates = join(parts.root, 'image/vagrant')
    const { slot, raw, time, boxUrl: url } = parts
    return {
      version: 2,
      files: VAGRANT_FILES.map(name => join('vagrant', name)),
      also: async () => [
        folder,
        url,
        await Promise.all(VAGRANT_TEMPLATES.map(name => readData(parts.root, `image/vagrant/${name}`))),
      ],
      make: context => writeVagrant({ folder, templates, version: slot.version, raw, time, url }, context),
    }
  },
  pxe: parts => {
    const [kernel, initrd] = [`${parts.name}.vmlinuz`, `${parts.name}.initrd`]
    const [install, list] = [`${parts.name}.install.zst`, `${parts.name}.install.json`]
    return {
      version: 2,
      files: [kernel, initrd, install, list],
      make: async context => {
        const pieces = await writeInstallFile(join(parts.out, install), parts, context)
        await replaceFile(join(parts.out, list), pieces)
        await writeNetbootKernel(join(parts.out, kernel), parts)
        await writeNetbootInitrd(join(parts.out, initrd), { ...parts, pieces })
      },
    }
  },
  iso: parts => {
    const menu = () => readData(parts.root, 'image/boot/disc.cfg')
    return {
      version: 1,
      files: [`${parts.name}.iso`],
      also: menu,
      make: async context =>
        writeIso(join(parts.out, `${parts.name}.iso`), { ...parts, menu: await menu() }, context),
    }
  },
}

/** Makes the kits asked for, unless they are there from a build of the same parts. */
export async function makeKits(
  kits: readonly Kit[],
  parts: KitParts,
  context: BuildContext,
): Promise<KitFiles> {
  const made: KitFiles = {}
  for (const kit of kits) {
    const { version, files, also, make } = RECIPES[kit](parts)
    const key = createHash('sha256')
      .update(JSON.stringify([version, parts.key, await also?.()]))
      .digest('hex')
    await makeOnce({ folder: parts.out, note: `.${kit}.${parts.name}.json`, key, files }, async () => {
      const task = context.progress.begin(`Writing the files for --format ${kit}`)
      await make(context)
      task.end()
    })
    made[kit] = files.map(name => join(parts.out, name))
  }
  return made
}
