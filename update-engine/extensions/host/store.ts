import { createReadStream } from 'node:fs'
import { mkdir, readdir, readFile, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { errorCode, UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { isThere, namesIn, readIfThere } from '#lib/host/files.ts'
import type { Extension } from '../document.ts'
import { decodeSets, encodeSets, hashesOf, judgeMissingList, NO_SETS, type Sets } from '../sets.ts'
import { faultOf } from './open.ts'

/** The folder of a machine's extensions, and the lock that is held while they change. */
export const EXTENSIONS = 'var/lib/orlop/extensions'
export const EXTENSIONS_LOCK = 'run/orlop/extensions.lock'

/** The files of extensions on a machine. `sets.json` says which of them count, and is replaced as a whole. */
export class ExtensionStore {
  readonly folder: string
  readonly #list: string

  constructor(folder: string) {
    this.folder = folder
    this.#list = join(folder, 'sets.json')
  }

  /** @throws UserError if the list is damaged or lost */
  async read(): Promise<Sets> {
    const bytes = await readIfThere(this.#list)
    if (bytes !== undefined) return decodeSets(bytes, this.#list)
    if (judgeMissingList(await namesIn(this.folder)) === 'new') return NO_SETS
    throw new UserError(
      `${this.#list} is missing, but the files of extensions are there`,
      `restore it, or delete ${this.folder}/*.ext and install the extensions again`,
    )
  }

  /** Replaces the sets atomically, so that a power cut leaves either the old or the new ones. */
  async write(sets: Sets): Promise<void> {
    try {
      await replaceFile(this.#list, encodeSets(sets))
    } catch (error) {
      if (errorCode(error) !== 'ENOSPC') throw error
      throw new UserError('no room for the list of extensions', 'free some space in /var', { cause: error })
    }
  }

  /** Makes the folder and an empty list, unless they exist. It must precede the first file. */
  async prepare(): Promise<void> {
    await mkdir(this.folder, { recursive: true, mode: 0o755 })
    if (!(await isThere(this.#list))) await this.write(await this.read())
  }

  pathOf({ verity }: Extension): string {
    return join(this.folder, `${verity.rootHash}.ext`)
  }

  /**
   * Copies the file of an extension, unless it is here and whole. @throws UserError when it is damaged, or has no room
   */
  async add(source: string, extension: Extension): Promise<void> {
    const path = this.pathOf(extension)
    await this.prepare()
    if ((await faultOf(path, extension)) === undefined) return
    const { size } = await stat(source)
    try {
      await replaceFile(path, async file => {
        for await (const piece of createReadStream(source, { highWaterMark: 1 << 20 }))
          await file.writeFile(piece)
      })
    } catch (error) {
      if (errorCode(error) !== 'ENOSPC') throw error
      throw new UserError(
        `no room for extension ${extension.name}, which has ${Math.ceil(size / 1e6)} MB`,
        'free some space in /var',
        { cause: error },
      )
    }
    // The copy is verified, because the source may have changed since it was read.
    const fault = await faultOf(path, extension)
    if (fault === undefined) return
    await rm(path, { force: true })
    throw new UserError(`${source}: ${fault}`, 'copy it again')
  }

  /** Removes what no system uses, and what a power cut has left half written. */
  async sweep(sets: Sets): Promise<void> {
    const used = hashesOf(sets.systems)
    for (const name of await readdir(this.folder)) {
      const [hash = '', ...rest] = name.split('.')
      if (/^[0-9a-f]{64}$/.test(hash) && (rest.length > 1 || !used.has(hash)))
        await rm(join(this.folder, name))
    }
  }

  /**
   * Returns why the last boot of this version was abandoned, if it had extensions. A failure of another version says
   * nothing about the current extensions: the machine has rolled back to a set that worked.
   */
  async suspicionOf(version: string): Promise<string | undefined> {
    // An unreadable note counts as none, so that the boot still gets its extensions.
    const text = await readFile(join(this.folder, 'suspect'), 'utf8').catch(() => '')
    const [, failed, reason] = /^(\S+) (.*)$/s.exec(text.trim()) ?? []
    return failed === version ? reason : undefined
  }

  async forgetSuspicion(): Promise<void> {
    await rm(join(this.folder, 'suspect'), { force: true })
  }
}
