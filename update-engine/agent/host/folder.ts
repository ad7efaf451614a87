import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { readUpTo, unlessAbsent } from '#lib/host/files.ts'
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
    const place = join(this.name, path)
    await using file = await unlessAbsent(open(place))
    if (file === undefined) return undefined
    const { size } = await file.stat()
    if (size > bytesMax)
      throw new UpdateError('transfer', `${place} has ${size} bytes; the limit is ${bytesMax}`)
    return await file.readFile()
  }

  async range(path: string, { offset, length }: ByteRange): Promise<Buffer> {
    const place = join(this.name, path)
    await using file = await unlessAbsent(open(place))
    if (file === undefined) throw new UpdateError('transfer', `${place} is missing`)
    const bytes = Buffer.alloc(length)
    const done = await readUpTo(file, bytes, offset)
    if (done < length)
      throw new UpdateError('transfer', `${place} ends at byte ${offset + done}`, 'copy it again')
    return bytes
  }
}
