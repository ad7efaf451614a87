import { readSync } from 'node:fs'
import { UserError } from '#lib/errors.ts'
import type { ExportSource } from '../../backup/host/export-reader.ts'
import { convert } from '../../bolt/convert.ts'
import { BoltFile } from '../../bolt/file.ts'
import type { Source } from '../../bolt/meta.ts'
import { type OriginalStatus, statusOf } from '../../bolt/status.ts'

export interface OriginalFile {
  source: ExportSource
  notes: string[]
  status(): OriginalStatus
}

/** `sourceAt` reads an open file. It blocks, since a walk asks for each page singly and nothing else is running. */
export function sourceAt(descriptor: number, sizeBytes: number): Source {
  const read = (offset: number, length: number): Buffer => {
    const bytes = Buffer.allocUnsafe(length)
    let done = 0
    try {
      for (let count = -1; count !== 0 && done < length; done += count)
        count = readSync(descriptor, bytes, done, length - done, offset + done)
    } catch (error) {
      // With its code, this would be taken for an error of the folder that is being written.
      throw new UserError(`byte ${offset + done} cannot be read: ${(error as Error).message}`)
    }
    return bytes.subarray(0, done)
  }
  return { sizeBytes, read }
}

/**
 * `readOriginal` checks a database of the original, and offers it as an export of ours.
 *
 * @throws UserError for a file that is damaged
 */
export function readOriginal(name: string, bytes: Source): OriginalFile {
  const naming = <T>(read: () => T): T => {
    try {
      return read()
    } catch (error) {
      if (!(error instanceof UserError)) throw error
      throw new UserError(`cannot use the snapshot ${name}: ${error.message}`, 'copy or save it again')
    }
  }
  const file = naming(() => new BoltFile(bytes))
  const conversion = naming(() => convert(file))
  const status = (): OriginalStatus => naming(() => statusOf(file))
  return { source: { name, bytes: conversion.bytes }, notes: conversion.notes, status }
}
