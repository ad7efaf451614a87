import { closeSync, openSync, readFileSync, readSync } from 'node:fs'
import type { ReadAt } from '../content.ts'
import type { Content } from '../entry.ts'

/** The whole content; for files known to be small. */
export function readContent(content: Content): Uint8Array {
  return content.kind === 'bytes' ? content.bytes : readFileSync(content.path)
}

/** The content as text (UTF-8). */
export function readText(content: Content): string {
  return Buffer.from(readContent(content)).toString('utf8')
}

/** Calls `use` with a reader for parts of the content, so that of big files only the needed parts are read. */
export function withReader<T>(content: Content, use: (read: ReadAt) => T): T {
  if (content.kind === 'bytes') {
    const bytes = content.bytes
    return use((offset, length) => bytes.subarray(offset, offset + length))
  }
  const file = openSync(content.path, 'r')
  try {
    return use((offset, length) => {
      const buffer = Buffer.allocUnsafe(length)
      let done = 0
      while (done < length) {
        const count = readSync(file, buffer, done, length - done, offset + done)
        if (count === 0) break
        done += count
      }
      return buffer.subarray(0, done)
    })
  } finally {
    closeSync(file)
  }
}
