import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { errorCode } from '#lib/errors.ts'
import { UpdateError } from '../../release/failure.ts'
import type { ByteRange, Source } from '../source.ts'

/** `FolderSource` reads releases from a folder, either on a removable disk or filled by `orlop push`. */
export class FolderSource implements Source {
  readonly name: string
  readonly fetched = 0

  constructor(folder: string) {
    this.name = folder
  }

  async read(path: string, bytesMax: number): Promise<Buffer | undefined> {
    const file = await this.#open(path)
    if (file === undefined) return undefined
    try {
      const { size } = await file.stat()
      if (size > bytesMax)
        throw new UpdateError(
          'transfer',
          `${join(this.name, path)} has ${size} bytes, and may have ${bytesMax}`,
        )
      return await file.readFile()
    } finally {
      await file.close()
    }
  }

  async range(path: string, { offset, length }: ByteRange): Promise<Buffer> {
    const file = await this.#open(path)
    if (file === undefined) throw new UpdateError('transfer', `${join(this.name, path)} is missing`)
    try {
      const bytes = Buffer.alloc(length)
      for (let done = 0; done < length; ) {
        const { bytesRead } = await file.read(bytes, done, length - done, offset + done)
        if (bytesRead === 0)
          throw new UpdateError(
            'transfer',
            `${join(this.name, path)} ends at byte ${offset + done}`,
            'copy it again',
          )
        done += bytesRead
      }
      return bytes
    } finally {
      await file.close()
    }
  }

  async #open(path: string) {
    try {
      return await open(join(this.name, path))
    } catch (error) {
      if (errorCode(error) !== 'ENOENT') throw error
      return undefined
    }
  }
}
