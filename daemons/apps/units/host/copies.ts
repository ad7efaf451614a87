import { chmod, lchown, mkdir, rename, rm, symlink, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { Head } from '#lib/apps/head.ts'
import { filesFolder, type Instance, isAppName } from '#lib/apps/names.ts'
import type { SentMount, Service } from '#lib/apps/revision.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { isThere, namesIn, readIfThere } from '#lib/host/files.ts'
import { ownerOfSent, ROOT, type User } from '../../data/owners.ts'

const FOLDER = '/run/apps'

/** `Copy` is all that a container needs to start, so that it can while etcd is away. */
export interface Copy extends Pick<Head, 'home' | 'made'> {
  service: Service
  /** The head's `transferredIn`. */
  generation?: number
}

type Version = Omit<Instance, 'index'>

/** `Copies` keeps, in memory that only root can read, each version of a service that has started here, and its files. */
export class Copies {
  readonly #root: string

  constructor(root: string) {
    this.#root = root
  }

  async read(version: Version): Promise<Copy | undefined> {
    const text = await readIfThere(`${this.#root}${filesFolder(version)}.json`)
    return text === undefined ? undefined : JSON.parse(text.toString())
  }

  /** Files that are laid out already stay, because another instance may have them mounted. */
  async write(version: Version, copy: Copy, user = ROOT): Promise<void> {
    const folder = this.#root + filesFolder(version)
    await mkdir(dirname(folder), { recursive: true, mode: 0o700 })
    const old = await this.read(version)
    // An app that was removed and deployed again has the same numbers.
    if (contentOf(old) !== contentOf(copy) || !(await isThere(folder))) {
      const fresh = `${folder}.new`
      for (const path of [fresh, folder]) await rm(path, { recursive: true, force: true })
      await mkdir(fresh)
      for (const [at, mount] of copy.service.files.entries()) await layOut(`${fresh}/${at}`, mount, user)
      await rename(fresh, folder)
    }
    await replaceFile(`${folder}.json`, JSON.stringify(copy), { mode: 0o600 })
  }

  async apps(): Promise<string[]> {
    return (await namesIn(this.#root + FOLDER)).filter(isAppName)
  }

  /** Deletes the copies of an app's other versions; with none to keep, all of it. */
  async keepOnly(app: string, versions: readonly Version[]): Promise<void> {
    const folder = `${this.#root}${FOLDER}/${app}`
    if (versions.length === 0) return await rm(folder, { recursive: true, force: true })
    const kept = new Set(versions.map(version => this.#root + filesFolder(version)))
    for (const name of await namesIn(`${folder}/files`)) {
      const path = `${folder}/files/${name}`
      if (!kept.has(path.replace(/\.json$/, ''))) await rm(path, { recursive: true, force: true })
    }
  }
}

/** The place of the files on the client may differ between the revisions of one version. */
function contentOf(copy: Copy | undefined): string {
  return JSON.stringify(copy?.service.files.map(({ entries }) => entries))
}

/** Links are made last, so that nothing is written through one. */
async function layOut(root: string, { entries }: SentMount, user: User): Promise<void> {
  for (const { path, kind, content = '' } of entries) {
    if (kind === 'folder') await mkdir(join(root, path))
    if (kind === 'file') await writeFile(join(root, path), Buffer.from(content, 'base64'), { flag: 'wx' })
  }
  for (const { path, kind, content = '' } of entries)
    if (kind === 'link') await symlink(content, join(root, path))
  for (const entry of entries.toReversed()) {
    const { path, kind, mode } = entry
    const { uid, gid } = ownerOfSent(entry, user)
    // Only root can, and tests are none.
    if (process.getuid?.() === 0) await lchown(join(root, path), uid, gid)
    if (kind !== 'link') await chmod(join(root, path), mode & 0o777)
  }
}
