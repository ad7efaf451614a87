import type { EtcdError } from '../../errors.ts'
import type { KeysResponse, KeyWrite } from '../../types.ts'
import type { PutResponse, TxnResponse } from '../generated/kv_pb.js'
import { bytesOf } from '../keys.ts'
import { refuse } from './failures.ts'
import { bareNode, nodeOf } from './nodes.ts'
import { directoryRange, fileKey, markerKey, parentsOf, pathOf } from './paths.ts'
import {
  absent,
  asExpected,
  compares,
  type Expected,
  type Found,
  leased,
  look,
  mismatch,
  present,
  read,
  type Step,
  type Txn,
} from './txn.ts'

/** A `Write` is a `KeyWrite` that has been checked. */
export interface Write extends Expected {
  action: 'set' | 'create' | 'update' | 'compareAndSwap'
  value: string
  dir: boolean
  refresh: boolean
  /** 0 for a key without a lease of its own. */
  ttlSeconds: number
  /** The path of `livesWith`. */
  owner: string | undefined
}

/** The step of a failed `writeTxn` that reads the owner. */
export const OWNER_STEP = 2
/** etcd takes 1.5 MiB by default. */
const BATCH_BYTES_MAX = 1024 * 1024
/** A transaction names a path about this often. */
const PATH_COPIES = 8

/** `checkWrite` returns the write, or the error for one that no store could execute. */
export function checkWrite({ key, value, options = {} }: KeyWrite): Write | EtcdError {
  const { prevValue = '', prevIndex = 0, prevExist, dir = false, refresh = false, livesWith } = options
  const expected = { path: pathOf(key), prevValue, prevIndex }
  const owner = livesWith === undefined ? undefined : pathOf(livesWith)
  const ttlSeconds = owner === undefined ? Math.max(0, options.ttlSeconds ?? 0) : 0
  const demandsFile = compares(expected) ? 'compareAndSwap' : prevExist || refresh ? 'update' : undefined
  const action = prevExist === false && !refresh ? 'create' : (demandsFile ?? 'set')
  if (expected.path === '') return refuse('rootReadOnly', '/')
  if (!Number.isSafeInteger(ttlSeconds)) return refuse('invalidField', 'the TTL is not a whole number')
  if (refresh && ttlSeconds === 0) return refuse('refreshNeedsTtl', 'No TTL value set')
  if (dir && (ttlSeconds > 0 || owner !== undefined || demandsFile !== undefined))
    return refuse('invalidField', 'with the v3 API a directory cannot expire or be updated')
  return { ...expected, action, value: dir ? '' : value, dir, refresh, ttlSeconds, owner }
}

/** `writeTxn` returns the transaction of a write. If it fails, it reads all that is needed to tell why. */
export function writeTxn(write: Write, lease: bigint): Txn {
  if (write.dir) return directoryTxn(write)
  const { path, action, owner, refresh } = write
  const key = fileKey(path)
  const compare = action === 'set' || action === 'create' ? [absent(directoryRange(path))] : asExpected(write)
  if (action === 'create') compare.push(absent({ key }))
  const failure = look(path)
  if (owner !== undefined) {
    compare.push(present(fileKey(owner)), leased(fileKey(owner), lease))
    failure.push(read({ key: fileKey(owner) }))
  }
  const content = refresh ? { ignoreValue: true } : { value: bytesOf(write.value) }
  const put: Step = { request: { case: 'requestPut', value: { key, ...content, lease, prevKv: true } } }
  return { compare, success: [put], failure }
}

/** Only the marker counts here, so that a directory that has files already can still be made to last. */
function directoryTxn({ path, action }: Write): Txn {
  const [file, marker] = [{ key: fileKey(path) }, { key: markerKey(path) }]
  return {
    compare: action === 'create' ? [absent(marker), absent(file)] : [absent(marker)],
    success: [
      { request: { case: 'requestPut', value: marker } },
      { request: { case: 'requestDeleteRange', value: file } },
    ],
    failure: look(path, marker),
  }
}

/**
 * `batchTxn` joins the transactions of writes. Its failure branch never runs. It names the keys because the original
 * 3.5 checks no rights in inner transactions, and a bulk write must be refused wherever a single one would be.
 */
export function batchTxn(writes: readonly Write[], txns: readonly Txn[]): Txn {
  return {
    success: txns.map(value => ({ request: { case: 'requestTxn', value } })),
    failure: writes.map(({ path }) => ({ request: { case: 'requestPut', value: { key: fileKey(path) } } })),
  }
}

/** `objection` returns v2's error if the conditions of a write do not hold. */
export function objection(write: Write, found: Found, index: number): EtcdError | undefined {
  const { path, action } = write
  if (action === 'set') return found.isDirectory ? refuse('notFile', path, index) : undefined
  if (action !== 'create') return mismatch(write, found, index)
  return found.isDirectory || found.file !== undefined ? refuse('alreadyExists', path, index) : undefined
}

/** `written` reads the answer to a `writeTxn` that has succeeded. */
export function written(write: Write, lease: bigint, answer: TxnResponse, index: number): KeysResponse {
  const { prevKv } = answer.responses[0]!.response.value as PutResponse
  const prevNode = prevKv === undefined ? null : nodeOf(prevKv)
  const node = {
    ...bareNode(write.path, write.dir, prevNode?.createdIndex ?? index, index),
    value: write.refresh ? prevNode!.value : write.value,
    expiration: lease === 0n ? undefined : '',
    ttl: write.ttlSeconds,
  }
  return { action: write.action, node, prevNode, index }
}

/**
 * `firstBatch` returns the first writes that can share a transaction, at least one. etcd evaluates all conditions of a
 * transaction before its first step, so no write may depend on an earlier one.
 */
export function firstBatch(writes: readonly Write[]): Write[] {
  const paths = new Set<string>()
  const parents = new Set<string>()
  let bytes = 0
  const end = writes.findIndex(({ path, value, prevValue, owner = '' }, at) => {
    const above = parentsOf(path)
    bytes += Buffer.byteLength(value + prevValue) + PATH_COPIES * Buffer.byteLength(path + owner)
    const depends = parents.has(path) || [path, owner, ...above].some(other => paths.has(other))
    paths.add(path)
    for (const parent of above) parents.add(parent)
    return at > 0 && (depends || bytes > BATCH_BYTES_MAX)
  })
  return writes.slice(0, end < 0 ? undefined : end)
}
