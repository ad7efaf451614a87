// Applies a patch of format 2 in bounded memory: the patch and the unpacked old parts lie in files on STATE.

import { createHash } from 'node:crypto'
import { readSync } from 'node:fs'
import { type FileHandle, open, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { failpoint } from '#lib/failpoint.ts'
import { collectGarbage } from '#lib/host/collect.ts'
import { readFully, writeFully } from '#lib/host/files.ts'
import type { Base } from '../../release/delta.ts'
import { Patch2, unpackExactly } from '../../release/patch2.ts'
import type { ReleasePatch } from '../../release/release.ts'
import { type ByteRange, cutRange, rangeBytesOf, type Source } from '../source.ts'
import type { Machine } from './machine.ts'

/** A patch leaves this much of STATE free, since etcd and the apps need it more, and chunks need no room. */
const RESERVE_BYTES = 128 * 1024 * 1024
/** Garbage is collected each time this many bytes have been written, to free earlier buffers. */
const COLLECT_BYTES = 1024 * 1024

export interface PatchWork {
  machine: Pick<Machine, 'stateFolder' | 'freeBytes'>
  source: Source
  /** The folder of the release. */
  folder: string
  entry: ReleasePatch
  rate: number
  signal: AbortSignal | undefined
  /** `counted` receives the length of each answer. */
  counted: (bytes: number) => void
  /** `withOld` opens the file that the patch starts from, and only after the download. */
  withOld: <T>(use: (file: FileHandle, size: number) => Promise<T>) => Promise<T>
  /** The parts are written to their offsets in `file`. Only those that touch the rising ranges of `missing` are made. */
  target: { file: FileHandle; size: number; missing: readonly ByteRange[] }
}

/** `applyPatch2` fetches a patch and writes its parts. The caller must verify them. @throws for any failure */
export async function applyPatch2(work: PatchWork): Promise<void> {
  const { machine, entry, target } = work
  const missingBytes = target.missing.reduce((sum, { length }) => sum + length, 0)
  await checkRoom(machine, entry.size + missingBytes)
  await using file = await openScratch(machine.stateFolder)
  await using base = await openScratch(machine.stateFolder)
  const write = writerOf(work.signal)
  await download(work, file, write)
  const patch = await work.withOld(async (old, size) => {
    const patch = new Patch2(baseOf(file, entry.size), size)
    await checkRoom(machine, patch.baseBytes + missingBytes)
    let at = 0
    for (const { offset, length, plainLength } of patch.oldParts) {
      const bytes = Buffer.alloc(length)
      await readFully(old, bytes, offset)
      await write(base, plainLength === 0 ? bytes : unpackExactly(bytes, plainLength), at)
      at += plainLength || length
    }
    return patch
  })
  let next = 0
  for (const { offset, length, pack } of patch.newParts(baseOf(base, patch.baseBytes), target.size)) {
    while (next < target.missing.length && endOf(target.missing[next]!) <= offset) next++
    if (next === target.missing.length) return
    if (target.missing[next]!.offset < offset + length) await write(target.file, pack(), offset)
  }
}

/** `openScratch` opens a file without a name, so that no crash leaves it behind. */
export async function openScratch(folder: string): Promise<FileHandle> {
  const path = join(folder, 'scratch')
  const file = await open(path, 'w+', 0o600)
  await rm(path).catch(async error => {
    await file.close()
    throw error
  })
  return file
}

async function checkRoom(machine: PatchWork['machine'], bytes: number): Promise<void> {
  const [needed, free] = [bytes + RESERVE_BYTES, await machine.freeBytes()]
  if (needed > free) throw new UserError(`it needs ${needed} bytes of STATE, and ${free} are free`)
}

type Write = (file: FileHandle, bytes: Buffer, offset: number) => Promise<void>

function writerOf(signal: AbortSignal | undefined): Write {
  let garbage = 0
  return async (file, bytes, offset) => {
    signal?.throwIfAborted()
    failpoint('update.patching')
    await writeFully(file, bytes, offset)
    garbage += bytes.length
    if (garbage < COLLECT_BYTES) return
    garbage = 0
    collectGarbage()
  }
}

async function download({ source, folder, entry, rate, counted }: PatchWork, file: FileHandle, write: Write) {
  const sum = createHash('sha256')
  for (const range of cutRange(entry.size, rangeBytesOf(rate))) {
    const bytes = await source.range(`${folder}/${entry.name}`, range)
    counted(bytes.length)
    sum.update(bytes)
    await write(file, bytes, range.offset)
  }
  if (sum.digest('hex') !== entry.sha256) throw new UserError('it is damaged')
}

/** `baseOf` reads without the thread pool, because a delta has many short runs and the file is in the page cache. */
function baseOf({ fd }: FileHandle, length: number): Base {
  const read = (target: Buffer, offset: number): void => {
    if (readSync(fd, target, 0, target.length, offset) < target.length)
      throw new UserError('a temporary file is truncated')
  }
  return { length, read }
}

function endOf({ offset, length }: ByteRange): number {
  return offset + length
}
