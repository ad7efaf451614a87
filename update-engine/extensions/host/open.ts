import { type FileHandle, open } from 'node:fs/promises'
import { UserError } from '#lib/errors.ts'
import { openEnvelope, type Role } from '../../release/envelope.ts'
import { verifyRange } from '../../slots/host/verity.ts'
import { decodeExtension, EXTENSION_TYPE, type Extension, imageBytes } from '../document.ts'
import { decodeTrailer, TRAILER_BYTES } from '../file.ts'

/** Reads an extension's document and verifies its signatures. The content is not checked. @throws UserError */
export async function readExtension(path: string, role: Role): Promise<Extension> {
  const file = await open(path)
  try {
    const { size } = await file.stat()
    const bytes = decodeTrailer(await readAt(file, size - TRAILER_BYTES, TRAILER_BYTES), path)
    const envelope = await readAt(file, size - TRAILER_BYTES - bytes, bytes)
    const extension = decodeExtension(openEnvelope(envelope, EXTENSION_TYPE, role, path), path)
    if (imageBytes(extension.verity) + bytes + TRAILER_BYTES === size) return extension
    throw new UserError(`${path} has another length than its document says`, 'copy it again')
  } finally {
    await file.close()
  }
}

/** The fault in the content of an extension's file; undefined when it is whole. */
export async function faultOf(path: string, { verity }: Extension): Promise<string | undefined> {
  try {
    const file = await open(path)
    try {
      const fault = await verifyRange(file, 0, verity)
      return fault === undefined ? undefined : `it is damaged: ${fault}`
    } finally {
      await file.close()
    }
  } catch (error) {
    return `it cannot be read: ${error instanceof Error ? error.message : error}`
  }
}

async function readAt(file: FileHandle, position: number, length: number): Promise<Buffer> {
  if (position < 0) return Buffer.alloc(0)
  const { buffer, bytesRead } = await file.read(Buffer.alloc(length), 0, length, position)
  return buffer.subarray(0, bytesRead)
}
