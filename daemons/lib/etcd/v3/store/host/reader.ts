import type { EtcdNode, KeysResponse, ReadOptions } from '../../../types.ts'
import { ERRORS } from '../../errors.ts'
import { KV, type RangeResponse } from '../../generated/kv_pb.js'
import { Lease } from '../../generated/lease_pb.js'
import { isRefused, refuse } from '../failures.ts'
import { Listing, nodeOf } from '../nodes.ts'
import { directoryRange, fileKey } from '../paths.ts'
import { indexIn, rangeIn, read } from '../txn.ts'
import type { Caller } from './caller.ts'

const FIRST_PAGE_KEYS = 500
/** The original counts the rest of the range for each page, so small pages would cost time by the square. */
const PAGE_KEYS_MAX = 10_000
const PAGE_BYTES = 4 * 1024 * 1024
/** The timeouts that a later page gets, and a directory in one piece. */
const PAGE_SHARE = 4
const WHOLE_SHARE = 12

/** `readPath` reads a file, or lists a directory as it was at one revision. @throws like `Caller.perform` */
export async function readPath(
  caller: Caller,
  path: string,
  options: ReadOptions,
  signal: AbortSignal | undefined,
): Promise<KeysResponse> {
  try {
    return await readPages(caller, path, options, FIRST_PAGE_KEYS, signal)
  } catch (error) {
    if (!isRefused(error, ERRORS.compacted, ERRORS.futureRevision)) throw error
    // The revision went away between two pages. That could happen again and again, but not within one answer.
    return await readPages(caller, path, options, 0, signal)
  }
}

/** @param firstKeys the size of the first page; 0 means no limit */
async function readPages(
  caller: Caller,
  path: string,
  { recursive = false, quorum = false, withTtl = false }: ReadOptions,
  firstKeys: number,
  signal: AbortSignal | undefined,
): Promise<KeysResponse> {
  const serializable = !quorum
  const manner = { signal, isLocal: serializable }
  const range = { ...directoryRange(path), serializable }
  const success = [read({ key: fileKey(path), serializable }), read({ ...range, limit: BigInt(firstKeys) })]
  const first = await caller.call(
    KV.method.txn,
    { success },
    { ...manner, share: firstKeys > 0 ? 1 : WHOLE_SHARE },
  )
  const index = indexIn(first)
  const [file] = rangeIn(first, 0).kvs
  if (file !== undefined && path !== '') {
    const life = withTtl && file.lease !== 0n ? await lifeOf(caller, file.lease, signal) : {}
    return { action: 'get', node: { ...nodeOf(file), ...life }, prevNode: null, index }
  }
  const listing = new Listing(path, recursive)
  for (let page = rangeIn(first, 1); ;) {
    for (const kv of page.kvs) listing.add(kv)
    if (!page.more) break
    const key = listing.after(page.kvs.at(-1)!.key)
    // A flat listing skips most keys, so larger pages would only read more of them in vain.
    const limit = BigInt(Math.min(keysInPage(page), recursive ? PAGE_KEYS_MAX : FIRST_PAGE_KEYS))
    const next = { ...range, key, limit, revision: BigInt(index) }
    page = await caller.call(KV.method.range, next, { ...manner, share: PAGE_SHARE })
  }
  const node = listing.finish()
  if (node === undefined) throw refuse('keyNotFound', path, index)
  return { action: 'get', node, prevNode: null, index }
}

async function lifeOf(
  caller: Caller,
  lease: bigint,
  signal: AbortSignal | undefined,
): Promise<Pick<EtcdNode, 'ttl' | 'expiration'>> {
  const { TTL, grantedTTL } = await caller.call(Lease.method.leaseTimeToLive, { ID: lease }, { signal })
  // v3 rounds down and v2 rounds up. A lease that has just expired has -1.
  const ttl = Math.max(0, Math.min(Number(TTL) + 1, Number(grantedTTL)))
  return { ttl, expiration: new Date(Date.now() + ttl * 1000).toISOString() }
}

/** `keysInPage` returns how many keys like those of the last page fill the next. */
function keysInPage({ kvs }: RangeResponse): number {
  const bytes = kvs.reduce((sum, { key, value }) => sum + key.length + value.length, 0)
  return Math.ceil((PAGE_BYTES * kvs.length) / bytes)
}
