import { constants } from 'node:fs'
import { open, realpath } from 'node:fs/promises'
import { join, sep } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { unlessAbsent } from '#lib/host/files.ts'

/** User data is written by people. */
export const USER_DATA_BYTES_MAX = 16 * 1024 * 1024
/** The size limit of metadata and of the kernel's files. */
export const METADATA_BYTES_MAX = 1024 * 1024

const PART_BYTES = 64 * 1024

/**
 * The bytes of a regular file, or undefined when there is none. Pipes and devices are refused: they need not end.
 *
 * @param shown name of the file in messages
 * @throws UserError when it is too long, or not a regular file
 */
export async function readBounded(path: string, bytesMax: number, shown = path): Promise<Buffer | undefined> {
  // A blocking open of a pipe would wait for a writer.
  await using file = await unlessAbsent(open(path, constants.O_RDONLY | constants.O_NONBLOCK))
  if (file === undefined) return undefined
  if (!(await file.stat()).isFile()) throw new UserError(`${shown}: is not a regular file`)
  // The kernel does not know the length of its own files beforehand.
  const parts: Buffer[] = []
  for (let length = 0; ;) {
    const part = Buffer.allocUnsafe(PART_BYTES)
    const { bytesRead } = await file.read(part, 0, PART_BYTES)
    if (bytesRead === 0) return Buffer.concat(parts)
    length += bytesRead
    if (length > bytesMax) throw new UserError(`${shown}: is longer than ${bytesMax} bytes`)
    parts.push(part.subarray(0, bytesRead))
  }
}

/**
 * The bytes of a file in a folder that somebody else has filled, or undefined when there is none. A link that leads
 * out of the folder is refused, for whoever filled it could read any file of this machine by it.
 */
export async function readInside(
  folder: string,
  path: string,
  bytesMax: number,
): Promise<Buffer | undefined> {
  const base = await unlessAbsent(realpath(folder))
  const real = base && (await unlessAbsent(realpath(join(base, path))))
  if (real === undefined) return undefined
  if (!real.startsWith(`${base}${sep}`)) throw new UserError(`${path}: leads out of its folder`)
  return await readBounded(real, bytesMax, path)
}

/** Text of a file in UTF-8, undefined when there is none or it cannot be read. */
export async function readHint(path: string): Promise<string | undefined> {
  try {
    return (await readBounded(path, METADATA_BYTES_MAX))?.toString('utf8')
  } catch {
    return undefined
  }
}
