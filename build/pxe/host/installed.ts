import { access, mkdir, readdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { errorCode } from '#lib/errors.ts'
import { replaceFile, syncDirectory } from '#lib/host/durable.ts'

const INSTALLED_MAX = 100_000

/**
 * Records the machines that reported a finished installation, one file each, named by MAC address. Remove a machine's
 * file to have it installed again.
 */
export class Installed {
  readonly folder: string
  /** At least the number of records. Users remove files, so they are counted again at the limit. */
  #count = INSTALLED_MAX

  private constructor(folder: string) {
    this.folder = folder
  }

  static async open(folder: string): Promise<Installed> {
    const made = await mkdir(folder, { recursive: true, mode: 0o700 })
    // Names of new folders have to survive a power cut too.
    for (let at = folder; made !== undefined && at.length >= made.length; at = dirname(at))
      await syncDirectory(dirname(at))
    return new Installed(folder)
  }

  /** Stricter than `isThere`: if a broken folder (ENOTDIR) read as "not installed", the machine would wipe its disk. */
  async has(mac: string): Promise<boolean> {
    try {
      await access(join(this.folder, mac))
      return true
    } catch (error) {
      if (errorCode(error) === 'ENOENT') return false
      throw error
    }
  }

  /**
   * The record survives a power cut once this resolves. Returns false when there are too many records, since anyone on
   * the network can add one.
   */
  async add(mac: string): Promise<boolean> {
    if (await this.has(mac)) return true
    if (this.#count >= INSTALLED_MAX) this.#count = (await readdir(this.folder)).length
    if (this.#count >= INSTALLED_MAX) return false
    this.#count++
    await replaceFile(join(this.folder, mac), `${new Date().toISOString()}\n`)
    return true
  }
}
