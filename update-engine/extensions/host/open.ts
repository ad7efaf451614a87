import { type FileHandle, open } from 'node:fs/promises'
import { UserError } from '#lib/errors.ts'
import { readUpTo } from '#lib/host/files.ts'
import { openEnvelope, type Role } from '../../release/envelope.ts'
import { verifyRange } from '../../slots/host/verity.ts'
import { decodeExtension, EXTENSION_TYPE, type Extension, imageBytes } from '../document.ts'
import { decodeTrailer, TRAILER_BYTES } from '../file.ts'

/** Reads an extension's document and verifies its signatures. The content is not checked. @throws UserError */
export async function readExtension(path: string, role: Role): Promise<Extension> {
  await using file = await open(path)
  const { size } = await file.stat()
  const bytes = decodeTrailer(await readAt(file, size - TRAILER_BYTES, TRAILER_BYTES), path)
  const envelope = await readAt(file, size - TRAILER_BYTES - bytes, bytes)
  const extension = decodeExtension(openEnvelope(envelope, EXTENSION_TYPE, role, path), path)
  if (imageBytes(extension.verity) + bytes + TRAILER_BYTES === size) return extension
  throw new UserError(`the size of ${path} does not match its document`, 'copy it again')
}

/** The fault in the content of an extension's file; undefined when it is whole. */
export async function faultOf(path: string, { verity }: Extension): Promise<string | undefined> {
  try {
    await using file = await open(path)
    const fault = await verifyRange(file, 0, verity)
    return fault === undefined ? undefined : `it is damaged: ${fault}`
  } catch (error) {
    return `it cannot be read: ${error instanceof Error ? error.message : error}`
  }
}

async function readAt(file: FileHandle, position: number, length: number): Promise<Buffer> {
  if (position < 0) return Buffer.alloc(0)
  const bytes = Buffer.alloc(length)
  return bytes.subarray(0, await readUpTo(file, bytes, position))
}
