import { createHash } from 'node:crypto'
import { constants } from 'node:fs'
import { lstat, open, readdir, readlink, realpath } from 'node:fs/promises'
import { pack } from 'tar-stream'
import { UserError } from '../../../errors.ts'
import { unlessAbsent } from '../../../host/files.ts'
import { printable } from '../../../printable.ts'
import { bytewise, fingerprint, headerOf, type Item, readable, type Trailer } from '../item.ts'
import { ARCHIVE_FORMAT, MANIFEST_NAME, outermost, placeOf, TRAILER_NAME } from '../manifest.ts'

const CHUNK_BYTES = 256 << 10
const SKIPPED_MAX = 100

type Owner = Pick<Item, 'uid' | 'gid'>

/** `packSeeds` returns an archive of the client's files with which new data starts. */
export function packSeeds(
  app: string,
  seeds: readonly { source: string; path: string }[],
  warn: (line: string) => void,
): AsyncIterable<Uint8Array> {
  return packData(app, new Map(seeds.map(({ source, path }) => [path, source])), warn)
}

/** `packData` streams an archive of the data in `places`, which maps keys to paths. It follows no link within them. */
export async function* packData(
  app: string,
  places: ReadonlyMap<string, string>,
  warn: (line: string) => void = () => {},
): AsyncGenerator<Uint8Array> {
  const packer = new Packer(warn)
  packer.packAll(app, places).catch(error => packer.tar.destroy(error))
  yield* packer.tar as AsyncIterable<Uint8Array>
}

/**
 * `packTree` streams a plain tar of a file or folder, with one owner and without setuid. It follows no link, and fails if
 * a file shrinks.
 *
 * @param name of its first entry; `.` leaves that out, so that the folder which gets the others keeps its owner and mode
 */
export async function* packTree(
  source: string,
  name: string,
  owner: Owner,
  warn: (line: string) => void,
): AsyncGenerator<Uint8Array> {
  const packer = new Packer(warn, owner)
  packer.packOne(source, name).catch(error => packer.tar.destroy(error))
  yield* packer.tar as AsyncIterable<Uint8Array>
}

class Packer {
  readonly tar = pack()
  readonly #hash = createHash('sha256')
  readonly #skipped: string[] = []
  readonly #warn: (line: string) => void
  /** The first path of each file that has several, within one datum. */
  readonly #linked = new Map<string, string>()
  /** Only `packTree` has one. */
  readonly #owner: Owner | undefined

  constructor(warn: (line: string) => void, owner?: Owner) {
    this.#warn = warn
    this.#owner = owner
  }

  async packOne(source: string, name: string): Promise<void> {
    await this.#walk(bytewise(source), bytewise(name))
    this.tar.finalize()
  }

  async packAll(app: string, places: ReadonlyMap<string, string>): Promise<void> {
    const data = outermost([...places.keys()])
    this.#json(MANIFEST_NAME, { format: ARCHIVE_FORMAT, app, data })
    for (const key of data) {
      this.#linked.clear()
      await this.#walk(bytewise(await realpath(places.get(key)!)), bytewise(placeOf(key)))
    }
    this.#json(TRAILER_NAME, { sha256: this.#hash.digest('hex'), skipped: this.#skipped } satisfies Trailer)
    this.tar.finalize()
  }

  #json(name: string, value: object): void {
    this.tar.entry({ name, mode: 0o600 }, `${JSON.stringify(value)}\n`)
  }

  async #walk(source: string, path: string): Promise<void> {
    const file = Buffer.from(source, 'latin1')
    const stats = await unlessAbsent(lstat(file))
    if (stats === undefined) return this.#skip(path, 'was deleted meanwhile')
    const { uid, gid } = this.#owner ?? stats
    const mode = stats.mode & (this.#owner === undefined ? 0o7777 : 0o777)
    const item = { path, mode, uid, gid, mtime: stats.mtime, size: 0, target: '' }
    if (stats.isSymbolicLink())
      return await this.#add({ ...item, type: 'symlink', target: await readlink(file, 'latin1') })
    if (stats.isDirectory()) {
      if (path !== '.') await this.#add({ ...item, type: 'directory' })
      for (const name of ((await unlessAbsent(readdir(file, 'latin1'))) ?? []).sort())
        await this.#walk(`${source}/${name}`, `${path}/${name}`)
      return
    }
    if (!stats.isFile()) return this.#skip(path, 'is a socket, pipe or device, and is left out')
    const inode = `${stats.dev} ${stats.ino}`
    const first = this.#linked.get(inode)
    if (first !== undefined) return await this.#add({ ...item, type: 'link', target: first })
    // In a live export the container may have put a link or a pipe in its place.
    const flags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK
    await using handle = await unlessAbsent(open(file, flags))
    if (handle === undefined) return this.#skip(path, 'was deleted meanwhile')
    if (stats.nlink > 1) this.#linked.set(inode, path)
    let isShort = false
    await this.#add({ ...item, type: 'file', size: stats.size }, async chunk => {
      for (let at = 0; at < chunk.length && !isShort;) {
        const { bytesRead } = await handle.read(chunk, at, chunk.length - at, null)
        isShort = bytesRead === 0
        at += bytesRead
      }
    })
    if (isShort && this.#owner !== undefined)
      throw new UserError(`${printable(readable(source))} shrank while it was read`, 'run the command again')
    if (isShort) this.#skip(path, 'shrank meanwhile, and is filled up with zeros')
  }

  /** `#add` resolves when the reader has taken the item, so that a slow reader costs no memory. */
  async #add(item: Item, fill?: (chunk: Buffer) => Promise<void>): Promise<void> {
    this.#hash.update(fingerprint(item))
    const done = Promise.withResolvers<void>()
    done.promise.catch(() => {}) // It is awaited below.
    const sink = this.tar.entry(headerOf(item), error => (error ? done.reject(error) : done.resolve()))
    sink.on('error', done.reject)
    let wake = (): void => {}
    sink.on('drain', () => wake()).on('close', () => wake())
    for (let left = item.size; left > 0 && !sink.destroyed; left -= CHUNK_BYTES) {
      const chunk = Buffer.alloc(Math.min(left, CHUNK_BYTES))
      await fill?.(chunk)
      this.#hash.update(chunk)
      if (!sink.destroyed && !sink.write(chunk)) await new Promise<void>(resolve => (wake = resolve))
    }
    if (item.type === 'file') sink.end(undefined)
    await done.promise
  }

  #skip(path: string, why: string): void {
    const line = `${printable(readable(path))} ${why}`
    this.#warn(line)
    if (this.#skipped.length < SKIPPED_MAX) this.#skipped.push(line)
    else this.#skipped[SKIPPED_MAX] = 'and more like these'
  }
}
