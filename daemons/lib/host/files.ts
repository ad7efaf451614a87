// Files that may be absent, and whole reads and writes. Only "no such file" means absent: a file that cannot be
// read (EACCES, EIO) is an error, since treating it as missing would skip or overwrite it.

import { type FileHandle, readdir, readFile, stat } from 'node:fs/promises'
import { errorCode, UserError } from '../errors.ts'

/** `isAbsent` tells whether an error says that a path does not exist. ENOTDIR: a folder of the path is a file. */
export function isAbsent(error: unknown): boolean {
  const code = errorCode(error)
  return code === 'ENOENT' || code === 'ENOTDIR'
}

/** `unlessAbsent` returns the result of a file operation, or undefined if its path does not exist. */
export async function unlessAbsent<T>(operation: Promise<T>): Promise<T | undefined> {
  try {
    return await operation
  } catch (error) {
    if (isAbsent(error)) return undefined
    throw error
  }
}

/** `isThere` follows symbolic links, so a dangling one is absent. */
export async function isThere(path: string): Promise<boolean> {
  return (await unlessAbsent(stat(path))) !== undefined
}

/** `readIfThere` returns the bytes of a file that a program wrote. Files that people write go through `text.ts`. */
export async function readIfThere(path: string): Promise<Buffer | undefined> {
  return await unlessAbsent(readFile(path))
}

/** `namesIn` returns the sorted names in a folder, and none if it is absent. */
export async function namesIn(folder: string): Promise<string[]> {
  return (await unlessAbsent(readdir(folder)))?.sort() ?? []
}

/** `readUpTo` fills the buffer unless the file ends first, and returns the number of bytes read. */
export async function readUpTo(file: FileHandle, bytes: Uint8Array, position: number): Promise<number> {
  let done = 0
  while (done < bytes.length) {
    const { bytesRead } = await file.read(bytes, done, bytes.length - done, position + done)
    if (bytesRead === 0) break
    done += bytesRead
  }
  return done
}

/** `readFully` fills the buffer. @throws UserError, which calls the file `name`, if the file ends first */
export async function readFully(
  file: FileHandle,
  bytes: Uint8Array,
  position: number,
  name = 'the file',
): Promise<void> {
  const done = await readUpTo(file, bytes, position)
  if (done < bytes.length)
    throw new UserError(`${name} ends at byte ${position + done}, ${bytes.length - done} bytes too early`)
}

/** `writeFully` repeats short writes until all bytes are written. */
export async function writeFully(file: FileHandle, bytes: Uint8Array, position: number): Promise<void> {
  for (let done = 0; done < bytes.length;) {
    const { bytesWritten } = await file.write(bytes, done, bytes.length - done, position + done)
    done += bytesWritten
  }
}
