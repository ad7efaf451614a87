import { randomBytes } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { mkdir, rm, stat, statfs } from 'node:fs/promises'
import { checkArchive } from '#lib/apps/archive/read.ts'
import { UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { isThere, namesIn, unlessAbsent } from '#lib/host/files.ts'

/** An upload that no deploy has used by then is removed. */
const AGE_MS_MAX = 24 * 3_600_000
/** etcd and the journal share the disk, so an upload never takes its last bytes. */
const FREE_BYTES_MIN = 256 << 20
const ROOM_CHECK_BYTES = 16 << 20
const ID = /^[0-9a-f]{32}$/

/** `Uploads` keeps archives on this machine's disk until the home has unpacked them. */
export class Uploads {
  readonly #folder: string
  readonly #machine: string

  constructor(folder: string, machine: string) {
    this.#folder = folder
    this.#machine = machine
  }

  /** Returns the ID of an archive that is checked and on disk. @throws UserError */
  async save(body: AsyncIterable<Uint8Array>, awaited: readonly string[] = []): Promise<string> {
    await mkdir(this.#folder, { recursive: true, mode: 0o700 })
    await this.sweep(awaited)
    const id = randomBytes(16).toString('hex')
    await replaceFile(
      this.#pathOf(id),
      async file => void (await checkArchive(this.#copied(body, chunk => file.writeFile(chunk)))),
      { mode: 0o600 },
    )
    return id
  }

  async read(id: string): Promise<AsyncIterable<Uint8Array>> {
    const path = this.#pathOf(id)
    if (!(await isThere(path)))
      throw new UserError(`the uploaded archive is gone from ${this.#machine}`, 'deploy again')
    // The file is opened by its first reader, so that a caller who fails before that leaks nothing.
    return { [Symbol.asyncIterator]: () => createReadStream(path)[Symbol.asyncIterator]() }
  }

  async remove(id: string): Promise<void> {
    await rm(this.#pathOf(id), { force: true })
  }

  /** @param awaited the uploads of roll-outs under way, which may pull images for a long time first */
  async sweep(awaited: readonly string[] = []): Promise<void> {
    for (const name of await namesIn(this.#folder)) {
      if (awaited.includes(name)) continue
      const stats = await unlessAbsent(stat(`${this.#folder}/${name}`))
      if (stats !== undefined && Date.now() - stats.mtimeMs > AGE_MS_MAX)
        await rm(`${this.#folder}/${name}`, { force: true })
    }
  }

  #pathOf(id: string): string {
    if (!ID.test(id)) throw new UserError('invalid ID of an upload')
    return `${this.#folder}/${id}`
  }

  async *#copied(body: AsyncIterable<Uint8Array>, write: (chunk: Uint8Array) => Promise<void>) {
    let unchecked = ROOM_CHECK_BYTES
    for await (const chunk of body) {
      if (unchecked >= ROOM_CHECK_BYTES) {
        const { bavail, bsize } = await statfs(this.#folder)
        if (bavail * bsize < FREE_BYTES_MIN)
          throw new UserError(`${this.#machine} has no room for the archive`, 'free some space there')
        unchecked = 0
      }
      unchecked += chunk.length
      await write(chunk)
      yield chunk
    }
  }
}
