// The forms in which clouds import a disk. None holds a time or a name of the host.

import { createReadStream, createWriteStream } from 'node:fs'
import { open, rename, rm, stat, symlink } from 'node:fs/promises'
import { resolve } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { createGzip } from 'node:zlib'
import { readExactly, writeFully } from '../../fs/host/sparse.ts'
import type { ToolRunner } from '../../fs/runner.ts'
import { gceFrame, settledFooter, VHD_FOOTER_BYTES } from '../headers.ts'

export interface ConvertContext {
  tools: ToolRunner
  signal?: AbortSignal | undefined
}

const CHUNK_BYTES = 1 << 20
/** The root is compressed already, so a higher level gains little. Blocks give the same bytes with any number of cores. */
const XZ_OPTIONS = ['-1', '--threads=0', '--block-size=16MiB', '--no-adjust']

/** Writes a raw image with gzip. */
export async function writeGzip(raw: string, out: string, context: ConvertContext): Promise<void> {
  await gzipBetween(Buffer.alloc(0), raw, Buffer.alloc(0), out, context)
}

/** Writes the archive that Google Compute Engine imports. */
export async function writeGce(raw: string, out: string, context: ConvertContext): Promise<void> {
  const { head, tail } = gceFrame((await stat(raw)).size)
  await gzipBetween(head, raw, tail, out, context)
}

async function gzipBetween(head: Buffer, raw: string, tail: Buffer, out: string, { signal }: ConvertContext) {
  async function* pieces() {
    yield head
    yield* createReadStream(raw, { highWaterMark: CHUNK_BYTES })
    yield tail
  }
  await pipeline(pieces, createGzip({ chunkSize: CHUNK_BYTES }), createWriteStream(out), { signal })
}

/** Writes a raw image with xz, which names its output after its input and so reads through a link. */
export async function writeXz(raw: string, out: string, { tools, signal }: ConvertContext): Promise<void> {
  await symlink(resolve(raw), out)
  try {
    await tools.run('xz', [...XZ_OPTIONS, '--keep', '--force', '--', out], { signal })
    await rename(`${out}.xz`, out)
  } finally {
    await rm(`${out}.xz`, { force: true })
  }
}

/** Replaces the time and the random id that qemu-img has written into a fixed VHD. */
export async function settleVhd(path: string, id: Buffer): Promise<void> {
  await using file = await open(path, 'r+')
  const at = (await file.stat()).size - VHD_FOOTER_BYTES
  await writeFully(file, settledFooter(await readExactly(file, at, VHD_FOOTER_BYTES), id), at)
}
