import { createHash } from 'node:crypto'
import { mkdir, open, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { UpdateError } from '../../release/failure.ts'
import { releaseFolder } from '../../release/places.ts'
import type { Release } from '../../release/release.ts'
import type { Esp } from '../../slots/host/esp.ts'
import type { SlotName } from '../../slots/state.ts'
import { cutRange, type Source } from '../source.ts'
import { ReadAhead } from './ahead.ts'
import { holdsFile } from './pieces.ts'

/** Files of a release that the boot loader starts, under these names on the ESP too. */
export const BOOT_NAMES = ['vmlinuz', 'initrd'] as const

/** One of them. */
export type BootName = (typeof BOOT_NAMES)[number]

/**
 * Kernel and initrd of a release. What has to be fetched lies in a folder of its own until it is whole: the ESP is mounted
 * for as short as can be, and the next attempt finds here what this one has.
 */
export class BootSupply {
  readonly #release: Release
  readonly #folder: string
  readonly #paths = new Map<BootName, string>()

  constructor(release: Release, folder: string) {
    this.#release = release
    this.#folder = folder
  }

  /** Looks for the files in the running slot, and where an attempt before has left them. */
  async findLocal(esp: Esp, running: SlotName): Promise<void> {
    for (const name of BOOT_NAMES)
      for (const path of [join(esp.folder, running, name), this.#placeOf(name)])
        if (!this.#paths.has(name) && (await holdsFile(path, this.#release.boot[name])))
          this.#paths.set(name, path)
  }

  /** Bytes that `fetch` will ask for. */
  get bytesAhead(): number {
    return this.#missing().reduce((sum, name) => sum + this.#release.boot[name].size, 0)
  }

  /** Gets what was not found. @throws UpdateError */
  async fetch(source: Source, rangeBytesMax: number): Promise<void> {
    for (const name of this.#missing()) {
      await mkdir(this.#folder, { recursive: true, mode: 0o700 })
      await this.#fetchOne(name, source, rangeBytesMax)
      this.#paths.set(name, this.#placeOf(name))
    }
  }

  /** Where a file lies, after `fetch`. */
  pathOf(name: BootName): string {
    return this.#paths.get(name)!
  }

  /** Takes away what was fetched. */
  async clear(): Promise<void> {
    await rm(this.#folder, { recursive: true, force: true })
  }

  #missing(): BootName[] {
    return BOOT_NAMES.filter(name => !this.#paths.has(name))
  }

  #placeOf(name: BootName): string {
    return join(this.#folder, name)
  }

  async #fetchOne(name: BootName, source: Source, rangeBytesMax: number): Promise<void> {
    const { version, arch, boot } = this.#release
    const { name: fileName, size, sha256 } = boot[name]
    const path = `${releaseFolder(version, arch)}/${fileName}`
    const parts = new ReadAhead(source, path, cutRange(size, rangeBytesMax))
    const hash = createHash('sha256')
    const file = await open(this.#placeOf(name), 'w', 0o600)
    try {
      for (let part = parts.first; part !== undefined; part = parts.first) {
        const bytes = await part.bytes
        hash.update(bytes)
        await file.writeFile(bytes)
        parts.drop()
      }
    } finally {
      await file.close()
    }
    if (hash.digest('hex') !== sha256)
      throw new UpdateError(
        'chunk',
        `${source.name}/${path} is not the file of the release`,
        'the mirror has to be filled anew',
      )
  }
}
