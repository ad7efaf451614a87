import { hash, randomBytes } from 'node:crypto'
import { type FileHandle, open, unlink } from 'node:fs/promises'
import { posix } from 'node:path'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { extract, pack } from 'tar-stream'
import type { Arch } from '../../../architecture.ts'
import { UserError } from '../../../errors.ts'
import type { ImageConfig } from '../image.ts'
import { partsOf } from '../layout.ts'
import { type DockerCommand, runDocker } from './command.ts'

const HEADER_BYTES = 512
const CHUNK_BYTES = 256 << 10
const JSON_BYTES_MAX = 8 << 20

interface Span {
  start: number
  size: number
}

/** `SavedImage` is the output of `docker save` in a file without a name, so that a crash leaves nothing behind. */
export class SavedImage {
  /** The hash of its configuration, in hex. Docker's own ID is something else with containerd's image store. */
  readonly id: string
  readonly config: ImageConfig
  /** The hashes of its layers, the lowest first. */
  readonly layers: string[]
  readonly #file: FileHandle
  readonly #configBytes: Buffer
  readonly #spans: Span[]

  private constructor(file: FileHandle, configBytes: Buffer, spans: Span[]) {
    const { os, architecture, config = null, rootfs } = JSON.parse(`${configBytes}`)
    this.id = hash('sha256', configBytes)
    this.config = { Os: os, Architecture: architecture, Config: config }
    this.layers = rootfs.diff_ids ?? []
    this.#file = file
    this.#configBytes = configBytes
    this.#spans = spans
  }

  /** @param folder it must be on a disk, since an image may be larger than memory */
  static async save(docker: DockerCommand, name: string, folder: string, arch?: Arch): Promise<SavedImage> {
    const path = `${folder}/orlop-image-${randomBytes(8).toString('hex')}`
    const file = await open(path, 'wx+', 0o600)
    try {
      await unlink(path)
      // Without a tag, Docker would save all that the name has.
      const tagged = /[:@][^/]*$/.test(name) ? name : `${name}:latest`
      await runDocker(docker, ['save', '--', tagged], { output: file.fd })
      return await SavedImage.#read(file, arch).catch(error => {
        throw new UserError(`docker save ${name} gave no whole image (${error.message})`)
      })
    } catch (error) {
      await file.close()
      throw error
    }
  }

  static async #read(file: FileHandle, arch: Arch | undefined): Promise<SavedImage> {
    const spans = new Map<string, Span | string>()
    const tar = extract().on('entry', ({ name, type, size, linkname }, entry, next) => {
      // Docker before 25 writes a layer that comes twice as a link.
      if (type === 'symlink') spans.set(name, posix.join(posix.dirname(name), linkname ?? ''))
      if (type === 'file') spans.set(name, { start: entry.offset + HEADER_BYTES, size })
      entry.on('end', next).resume()
    })
    await pipeline(
      chunksOf(file, { start: 0, size: (await file.stat()).size }),
      tar as unknown as NodeJS.WritableStream,
    )
    const spanOf = (name: string): Span => {
      const found = spans.get(name)
      const span = typeof found === 'string' ? spans.get(found) : found
      if (typeof span !== 'object') throw new Error(`it lacks ${name}`)
      return span
    }
    const has = (name: string): boolean => spans.has(name)
    const bytesOf = async (name: string): Promise<Buffer> => {
      if (spanOf(name).size > JSON_BYTES_MAX) throw new Error(`${name} is too large`)
      return Buffer.concat(await Readable.from(chunksOf(file, spanOf(name))).toArray())
    }
    const { config, layers } = await partsOf(
      {
        has,
        json: async name => JSON.parse(`${await bytesOf(name)}`),
      },
      arch,
    )
    return new SavedImage(file, await bytesOf(config), layers.map(spanOf))
  }

  /** Returns the size of all layers but the lowest `skipped`. */
  bytes(skipped = 0): number {
    return this.#spans.slice(skipped).reduce((sum, { size }) => sum + size, 0)
  }

  /** Returns an archive for `docker load` without the lowest layers. Docker opens no layer that it has. */
  async *archive(reference: string, skipped: number): AsyncGenerator<Uint8Array> {
    const tar = pack()
    const Layers = this.#spans.map((_, at) => `${at}.tar`)
    const fill = async (): Promise<void> => {
      tar.entry({ name: 'config.json' }, this.#configBytes)
      for (const [at, span] of this.#spans.entries()) {
        if (at < skipped) continue
        const entry = tar.entry({ name: Layers[at]!, size: span.size })
        await pipeline(chunksOf(this.#file, span), entry as unknown as NodeJS.WritableStream)
      }
      // It comes last, so that an archive that is cut between two files is not an image.
      tar.entry(
        { name: 'manifest.json' },
        JSON.stringify([{ Config: 'config.json', RepoTags: [reference], Layers }]),
      )
      tar.finalize()
    }
    fill().catch(error => tar.destroy(error))
    yield* tar as AsyncIterable<Uint8Array>
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#file.close()
  }
}

async function* chunksOf(file: FileHandle, { start, size }: Span): AsyncGenerator<Buffer> {
  for (let done = 0; done < size;) {
    const chunk = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, size - done))
    const { bytesRead } = await file.read(chunk, 0, chunk.length, start + done)
    if (bytesRead === 0) throw new Error('it is cut off')
    done += bytesRead
    yield chunk.subarray(0, bytesRead)
  }
}
