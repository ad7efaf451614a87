import { createHash } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { type Arch, OWN_ARCH } from '#lib/architecture.ts'
import type { Cache } from '../../../cache/host/cache.ts'
import type { Tools } from '../../../tools/host/tools.ts'
import { busyboxImage } from '../image.ts'
import { writeRegistry } from './folder.ts'

/** To be raised with every change of what the image is made of. */
const FORMAT = 1
/** 2024-01-01: the image changes with busybox, not with the clock. */
export const EPOCH = 1_704_067_200

/** The static busybox of an architecture. */
export interface Busybox {
  arch: Arch
  bytes: Buffer
}

/** The busybox of the tools. */
export async function ownBusybox(tools: Tools): Promise<Busybox> {
  return { arch: OWN_ARCH, bytes: await readFile(tools.path('usr/bin/busybox')) }
}

/** The folder of a registry that holds `library/busybox:latest`, made of this busybox or that of the tools. */
export async function busyboxRegistry(tools: Tools, cache: Cache, given?: Busybox): Promise<string> {
  const { arch, bytes: busybox } = given ?? (await ownBusybox(tools))
  const key = createHash('sha256').update(`${FORMAT}\n`).update(busybox).digest('hex')
  return await cache.entry('registry', key, async path => {
    const { stdout } = await tools.run('busybox', ['--list'])
    const image = await busyboxImage(busybox, stdout.trim().split('\n'), EPOCH, arch)
    await writeRegistry(path, { 'library/busybox:latest': image })
  })
}
