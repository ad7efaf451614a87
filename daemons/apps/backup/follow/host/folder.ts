import { constants, type Stats } from 'node:fs'
import { type FileHandle, open, opendir, readlink } from 'node:fs/promises'
import { errorCode } from '#lib/errors.ts'
import { isAbsent, unlessAbsent } from '#lib/host/files.ts'

/** Linux's O_PATH, which Node does not name. It finds a file without opening it. */
const O_PATH = 0o10000000
const NAME_BYTES_MAX = 255
const { O_CREAT, O_DIRECTORY, O_EXCL, O_NOATIME, O_NOFOLLOW, O_NONBLOCK, O_RDONLY, O_RDWR } = constants

/**
 * `Folder` is an open folder that a container can write, and so may change between any two calls. Each name is looked
 * up in the handle, and no link is followed. So nothing outside is reached, and no FIFO or device is ever opened.
 */
export class Folder {
  readonly #handle: FileHandle

  private constructor(handle: FileHandle) {
    this.#handle = handle
  }

  /** @param top is trusted, and may be a link. The `names` below it are not */
  static async open(top: string, names: readonly string[] = []): Promise<Folder | undefined> {
    const handle = await unlessAbsent(open(top, O_RDONLY | O_DIRECTORY))
    let folder = handle && new Folder(handle)
    for (const name of names) {
      await using parent = folder
      folder = await parent?.folder(name)
    }
    return folder
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#handle.close()
  }

  async folder(name: string): Promise<Folder | undefined> {
    if (name === '..' || Buffer.byteLength(name) > NAME_BYTES_MAX) return undefined
    const handle = await unlessAbsent(open(this.#pathOf(name), O_RDONLY | O_DIRECTORY | O_NOFOLLOW))
    return handle && new Folder(handle)
  }

  /** Returns undefined unless the entry is a regular file. */
  async file(name: string, mode: 'read' | 'write' = 'read'): Promise<FileHandle | undefined> {
    await using found = await unlessAbsent(open(this.#pathOf(name), O_PATH | O_NOFOLLOW))
    if (!(await found?.stat())?.isFile()) return undefined
    // Without O_NONBLOCK, the owner could hold the call up by a lease.
    return await open(
      `/proc/self/fd/${found!.fd}`,
      (mode === 'read' ? O_RDONLY | O_NOATIME : O_RDWR) | O_NONBLOCK,
    )
  }

  /** Makes an empty file with the owner and mode of another. It returns undefined if the name is taken. */
  async create(name: string, like: Stats): Promise<FileHandle | undefined> {
    const file = await open(this.#pathOf(name), O_RDWR | O_CREAT | O_EXCL, 0o600).catch(error =>
      errorCode(error) === 'EEXIST' ? undefined : Promise.reject(error),
    )
    try {
      await file?.chown(like.uid, like.gid)
      await file?.chmod(like.mode & 0o666)
    } catch (error) {
      await file!.close()
      throw error
    }
    return file
  }

  /** Returns the target of a symbolic link, and undefined for any other entry. */
  link(name: string): Promise<string | undefined> {
    return readlink(this.#pathOf(name)).catch(error =>
      isAbsent(error) || errorCode(error) === 'EINVAL' ? undefined : Promise.reject(error),
    )
  }

  /** Lists up to `max` entries, so that a folder with millions costs no more. */
  async entries(max: number): Promise<{ name: string; isFolder: boolean }[]> {
    const found: { name: string; isFolder: boolean }[] = []
    for await (const entry of await opendir(this.path, { bufferSize: 256 }))
      if (found.push({ name: entry.name, isFolder: entry.isDirectory() }) >= max) break
    return found
  }

  stat(): Promise<Stats> {
    return this.#handle.stat()
  }

  sync(): Promise<void> {
    return this.#handle.sync()
  }

  /** It is this folder for as long as it is open, whatever is renamed. */
  get path(): string {
    return `/proc/self/fd/${this.#handle.fd}`
  }

  #pathOf(name: string): string {
    return `${this.path}/${name}`
  }
}
