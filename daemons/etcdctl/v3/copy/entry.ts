import { quote } from '#lib/cli/quote.ts'

export type Api = 2 | 3

/** The bytes of a key, one character each. So `<` orders names as v3 does, and any key fits. */
export type Name = string

/** A `Life` is a lease of v3, or the TTL of v2 that ends a key first. */
export interface Life {
  /** The id of the lease, or the name of the key or directory that has the TTL. */
  id: bigint | Name
  /** By the clock of the copy. */
  endMs: number
}

/** An `Entry` is a key of either API. A directory of v2 has a name that ends in a slash, and no value. */
export interface Entry {
  name: Name
  value: Uint8Array
  /** The revision or index of its last change, and of its creation. */
  stamp: number
  created: number
  life?: Life | undefined
  /** Only from v2: the end of its own TTL, which a directory above it may cut short. */
  ownEndMs?: number | undefined
  /** Only from v2: a directory with something in it. */
  isFilled?: boolean
  /** It is to be written after all before it, and before all after it. */
  goesAlone?: boolean
}

/** `CopyError` says in one line why a copy cannot go on. */
export class CopyError extends Error {
  /** `refused`: the server has answered, and does not allow the request. `other API`: it lacks this one. */
  kind: 'refused' | 'other API' | undefined
}

/** `nameOf` returns the name of a key that is given as text or bytes. */
export function nameOf(key: string | Uint8Array): Name {
  return Buffer.from(key).toString('latin1')
}

/** `keyOf` returns the bytes of a name. */
export function keyOf(name: Name): Buffer {
  return Buffer.from(name, 'latin1')
}

/** `isUtf8` tells whether bytes survive as text. */
export function isUtf8(bytes: Uint8Array): boolean {
  return Buffer.from(Buffer.from(bytes).toString()).equals(bytes)
}

const SHOWN_BYTES_MAX = 200

/** `shown` quotes a name for a message. */
export function shown(name: Name): string {
  if (name.length > SHOWN_BYTES_MAX) return `${shown(name.slice(0, SHOWN_BYTES_MAX))}...`
  if (isUtf8(keyOf(name))) return quote(keyOf(name).toString())
  const escaped = (char: string): string => `\\x${char.charCodeAt(0).toString(16).padStart(2, '0')}`
  return `"${name.replaceAll(/[^ -~]|["\\]/g, escaped)}"`
}

/** `isDirectory` tells whether an entry stands for a directory, where v2 is one of the sides. */
export function isDirectory({ name }: Entry): boolean {
  return name.endsWith('/')
}

/** `secondsUntil` returns a TTL. It is at least 1, since 0 would mean for ever. */
export function secondsUntil(endMs: number, nowMs: number): number {
  return Math.max(1, Math.ceil((endMs - nowMs) / 1000))
}

/** The default of `--max-txn-ops`. */
const BATCH_KEYS_MAX = 128
/** A third of the default of `--max-request-bytes`. */
const BATCH_BYTES_MAX = 512 * 1024

/** `requestBytes` is the size of an entry in a transaction, which names the key twice. */
export function requestBytes({ name, value }: Entry): number {
  return 2 * name.length + value.length
}

/** `inBatches` groups entries into requests. A large entry goes alone. */
export async function* inBatches(entries: AsyncIterable<Entry>): AsyncGenerator<Entry[]> {
  let batch: Entry[] = []
  let bytes = 0
  for await (const entry of entries) {
    const isFull = batch.length === BATCH_KEYS_MAX || bytes + requestBytes(entry) > BATCH_BYTES_MAX
    if (batch.length > 0 && (isFull || entry.goesAlone || batch[0]!.goesAlone)) {
      yield batch
      batch = []
      bytes = 0
    }
    batch.push(entry)
    bytes += requestBytes(entry)
  }
  if (batch.length > 0) yield batch
}
