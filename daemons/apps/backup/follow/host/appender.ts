import type { FileHandle } from 'node:fs/promises'
import { writeFully } from '#lib/host/files.ts'

/** `Appender` writes frames to one file after the other. It does not wait for the disk, which takes many in one flush. */
export class Appender {
  /** The content of the present file. */
  bytes = 0
  readonly #onDurable: (frames: number) => void
  #file: FileHandle | undefined
  #frames = 0
  #isDirty = false
  #flushing: Promise<void> | undefined
  #failure: Error | undefined

  /** @param onDurable gets the number of all frames that are on disk, or need not be */
  constructor(onDurable: (frames: number) => void) {
    this.#onDurable = onDurable
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#flushing
    await this.#file?.close()
  }

  /** The file before is on disk first, so that no crash leaves a gap between the two. */
  async goOnIn(create: () => Promise<FileHandle>): Promise<void> {
    await this[Symbol.asyncDispose]()
    if (this.#failure !== undefined) throw this.#failure
    this.#file = await create()
    this.bytes = 0
  }

  /** @param sealed is absent for a frame that is only counted */
  async add(sealed: Buffer | undefined): Promise<void> {
    // A flush that has failed has dropped its pages, and the next one would succeed.
    if (this.#failure !== undefined) throw this.#failure
    if (sealed !== undefined) {
      await writeFully(this.#file!, sealed, this.bytes)
      this.bytes += sealed.length
      this.#isDirty = true
    }
    this.#frames++
    if (this.#flushing !== undefined || this.#failure !== undefined) return
    if (this.#isDirty) this.#flushing = this.#flush()
    else this.#onDurable(this.#frames)
  }

  async #flush(): Promise<void> {
    try {
      while (this.#isDirty) {
        const frames = this.#frames
        this.#isDirty = false
        await this.#file!.datasync()
        this.#onDurable(this.#isDirty ? frames : this.#frames)
      }
    } catch (error) {
      this.#failure = error as Error
    }
    this.#flushing = undefined
  }
}
