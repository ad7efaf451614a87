import { mkdir, rm } from 'node:fs/promises'
import { dataFolder, isAppName } from '#lib/apps/names.ts'
import { UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { namesIn, readIfThere } from '#lib/host/files.ts'

/** `Ledger` is the home's own record of an app's data (docs/apps-data.md, "On the home"). */
export interface Ledger {
  format: 1
  /** The keys of the data that was made here, and not found here. */
  created: string[]
  /** External volumes, which are never deleted. */
  external: string[]
  /** By key, the mount point of the file system on which the data was last seen. */
  disks?: Record<string, string>
  /** An archive that is unpacked whole, and the paths that it is for. */
  staged?: { upload: string; paths: string[] }
  /** The last generation of the head in which this machine had the data, or was to get it. */
  generation?: number
  /** A backup that lies beside the data. It gets its name and ID as `source`, and `made`, once it is on disk. */
  unpacked?: { generation: number; parts: { key: string; path: string }[]; source?: string; made?: string[] }
  /** The generation of a swap that has begun and not ended. Some data may be old, and some new. */
  swappingIn?: number
  /** The last swap that has ended, with the keys that it has brought. */
  swapped?: { generation: number; made: string[] }
  /** The generation in which a last backup was made of all data, with no container running. */
  savedIn?: number
  /** Data that was set aside. `isHeld` means that a whole backup has all of it, `isOwn` that it was made for the app. */
  old?: { path: string; generation: number; isHeld: boolean; isOwn?: boolean }[]
}

/** No app's name begins with a dot. */
const LEDGERS = dataFolder('.ledgers')

/** `Ledgers` keeps the files of this machine's ledgers. An app without a file has an empty ledger. */
export class Ledgers {
  readonly #root: string

  constructor(root: string) {
    this.#root = root
  }

  async read(app: string): Promise<Ledger> {
    const file = this.#fileOf(app)
    const text = (await readIfThere(file))?.toString()
    if (text === undefined) return { format: 1, created: [], external: [] }
    try {
      const ledger = JSON.parse(text) as Ledger
      if (ledger.format === 1 && Array.isArray(ledger.created) && Array.isArray(ledger.external))
        return ledger
    } catch {
      // The line below covers it.
    }
    throw new UserError(
      `${file} is damaged, or of a newer release`,
      'update this machine, or delete the file',
    )
  }

  async save(app: string, ledger: Ledger): Promise<Ledger> {
    await this.prepare()
    await replaceFile(this.#fileOf(app), JSON.stringify(ledger), { mode: 0o600 })
    return ledger
  }

  /** Only root may enter the folder of all data. Docker mounts its parts for the containers. */
  async prepare(): Promise<void> {
    const folder = this.#root + LEDGERS
    await mkdir(folder, { recursive: true, mode: 0o700 })
  }

  #fileOf(app: string): string {
    if (!isAppName(app)) throw new UserError('invalid name of an app')
    return `${this.#root}${LEDGERS}/${app}.json`
  }

  async apps(): Promise<string[]> {
    return (await namesIn(this.#root + LEDGERS)).map(file => file.replace(/\.json$/, '')).filter(isAppName)
  }

  async keysOfOthers(app: string): Promise<string[]> {
    const others = (await this.apps()).filter(name => name !== app)
    return (await Promise.all(others.map(name => this.read(name)))).flatMap(keysOf)
  }

  async remove(app: string): Promise<void> {
    await rm(this.#fileOf(app), { force: true })
  }
}

/** `keysOf` returns all data that a ledger knows. */
export function keysOf({ created, external, disks = {} }: Ledger): string[] {
  return [...created, ...external, ...Object.keys(disks)]
}
