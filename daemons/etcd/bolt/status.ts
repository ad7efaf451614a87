import { crc32c } from '../wal/crc32c.ts'
import type { BoltFile } from './file.ts'
import { revisionOf } from './history.ts'

/** `OriginalStatus` has the figures of `snapshot status` in the original's 3.4 and 3.5. */
export interface OriginalStatus {
  /** The CRC-32C of the names, keys and values of all buckets. */
  hash: number
  /** That of the last record. */
  revision: number
  /** The entries of all buckets, so each revision of a key counts. */
  keys: number
  bytes: number
}

/**
 * `statusOf` reads the whole file.
 *
 * @throws UserError with the reason alone
 */
export function statusOf(file: BoltFile): OriginalStatus {
  const status = { hash: 0, revision: 0, keys: 0, bytes: file.meta.pageCount * file.meta.pageBytes }
  for (const name of file.buckets) {
    status.hash = crc32c(status.hash, Buffer.from(name, 'latin1'))
    for (const { key, value } of file.entries(name)) {
      status.hash = crc32c(crc32c(status.hash, key), value)
      status.keys += 1
      if (name === 'key') status.revision = revisionOf(key)
    }
  }
  return status
}
