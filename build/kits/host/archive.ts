import { createWriteStream } from 'node:fs'
import { pipeline } from 'node:stream/promises'
import { writeOutput } from '../../fs/host/output.ts'
import type { Content, TreeEntry } from '../../rootfs/entry.ts'
import { writeTar } from '../../rootfs/host/tar.ts'

export interface ArchiveFile {
  name: string
  content: Content
}

/**
 * Writes files as a tar archive (ustar) in the order they are given, which readers of appliances and boxes care about.
 * They belong to root and all have the same time, so that the same files give the same bytes.
 *
 * @param time seconds since the epoch
 */
export async function writeArchive(
  out: string,
  files: readonly ArchiveFile[],
  { time, signal }: { time: number; signal?: AbortSignal | undefined },
): Promise<void> {
  const entries = files.map(
    ({ name, content }): TreeEntry => ({
      type: 'file',
      path: name,
      content,
      mode: 0o644,
      uid: 0,
      gid: 0,
      mtime: time,
      origin: 'orlop',
    }),
  )
  await writeOutput(out, async partial => {
    await pipeline(writeTar({ list: () => entries }), createWriteStream(partial), { signal })
  })
}

/** A text as the content of a file. */
export function textContent(text: string): Content {
  return { kind: 'bytes', bytes: Buffer.from(text) }
}
