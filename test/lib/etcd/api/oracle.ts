// The codecs of daemons/etcd/rpc/codec, made of the generated ones. They are slow and plain, and judge the fast ones.
import type { MessageInitShape } from '@bufbuild/protobuf'
import * as kv from '#lib/etcd/v3/generated/kv_pb.js'
import { WatchResponseSchema } from '#lib/etcd/v3/generated/watch_pb.js'
import type * as store from '../../../../daemons/etcd/mvcc/types.ts'
import { decode, encode } from '../../../../daemons/etcd/rpc/method.ts'
import { bytesOf, clamp, keyOf, NO_BYTES } from '../../../../daemons/etcd/rpc/requests.ts'

export interface Ids {
  clusterId: bigint
  memberId: bigint
  raftTerm: bigint
}

/** `DECODERS` read the four requests. They throw for bytes that are none. */
export const DECODERS = {
  range: (bytes: Uint8Array) => rangeOf(decode(kv.RangeRequestSchema, bytes)),
  put: (bytes: Uint8Array) => putOf(decode(kv.PutRequestSchema, bytes)),
  delete: (bytes: Uint8Array) => deleteOf(decode(kv.DeleteRangeRequestSchema, bytes)),
  txn: (bytes: Uint8Array) => txnOf(decode(kv.TxnRequestSchema, bytes)),
}

/** `encodeResult` writes the response of the KV service. */
export function encodeResult(result: store.KvResult, ids: Ids): Uint8Array {
  const response = responseOf(result, ids)
  if (response.case === 'responseRange') return encode(kv.RangeResponseSchema, response.value)
  if (response.case === 'responsePut') return encode(kv.PutResponseSchema, response.value)
  if (response.case === 'responseTxn') return encode(kv.TxnResponseSchema, response.value)
  return encode(kv.DeleteRangeResponseSchema, response.value ?? {})
}

/** `encodeAnswer` writes a whole WatchResponse. */
export function encodeAnswer(answer: store.WatchAnswer, ids: Ids): Uint8Array {
  const base = { header: { ...ids, revision: BigInt(answer.revision) }, watchId: answer.watchId }
  const write = (more: Omit<MessageInitShape<typeof WatchResponseSchema>, '$typeName'>) =>
    encode(WatchResponseSchema, { ...base, ...more })
  switch (answer.type) {
    case 'created':
      return write({ created: true })
    case 'refused':
      return write({ created: true, canceled: true, cancelReason: answer.reason })
    case 'cancelled':
      return write({ canceled: true })
    case 'compacted':
      return write({ header: ids, canceled: true, compactRevision: BigInt(answer.compactRevision) })
    case 'progress':
      return write({})
    case 'events':
      return write({
        events: answer.events.map(({ kv, prevKv }) => ({
          type: kv.version === 0 ? 1 : 0,
          kv: messageOf(kv),
          ...(prevKv && { prevKv: messageOf(prevKv) }),
        })),
      })
  }
}

type Response = NonNullable<MessageInitShape<typeof kv.ResponseOpSchema>['response']>

function responseOf(result: store.KvResult, ids?: Ids): Response {
  const header = { ...ids, revision: BigInt(result.revision) }
  switch (result.type) {
    case 'range': {
      const { kvs, more, count } = result
      return { case: 'responseRange', value: { header, kvs: kvs.map(messageOf), more, count: BigInt(count) } }
    }
    case 'put':
      return {
        case: 'responsePut',
        value: { header, ...(result.prevKv && { prevKv: messageOf(result.prevKv) }) },
      }
    case 'delete': {
      const value = { header, deleted: BigInt(result.deleted), prevKvs: result.prevKvs.map(messageOf) }
      return { case: 'responseDeleteRange', value }
    }
    case 'txn': {
      const responses = result.responses.map(inner => ({ response: responseOf(inner) }))
      return {
        case: 'responseTxn',
        value: { header: ids ? header : {}, succeeded: result.succeeded, responses },
      }
    }
  }
}

function messageOf({ key, createRevision, modRevision, version, value, lease }: store.KeyValue) {
  const revisions = { createRevision: BigInt(createRevision), modRevision: BigInt(modRevision) }
  return { key: bytesOf(key), ...revisions, version: BigInt(version), value, lease }
}

function rangeOf(message: kv.RangeRequest): store.RangeRequest {
  return {
    type: 'range',
    key: keyOf(message.key),
    rangeEnd: keyOf(message.rangeEnd),
    limit: Math.max(0, clamp(message.limit)),
    revision: Math.max(0, clamp(message.revision)),
    sortOrder: pick(['none', 'ascend', 'descend'], message.sortOrder),
    sortTarget: pick(['key', 'version', 'create', 'mod', 'value'], message.sortTarget),
    serializable: message.serializable,
    keysOnly: message.keysOnly,
    countOnly: message.countOnly,
    minModRevision: clamp(message.minModRevision),
    maxModRevision: clamp(message.maxModRevision),
    minCreateRevision: clamp(message.minCreateRevision),
    maxCreateRevision: clamp(message.maxCreateRevision),
  }
}

function putOf({ key, value, lease, prevKv, ignoreValue, ignoreLease }: kv.PutRequest): store.PutRequest {
  return { type: 'put', key: keyOf(key), value, lease, prevKv, ignoreValue, ignoreLease }
}

function deleteOf({ key, rangeEnd, prevKv }: kv.DeleteRangeRequest): store.DeleteRequest {
  return { type: 'delete', key: keyOf(key), rangeEnd: keyOf(rangeEnd), prevKv }
}

function txnOf({ compare, success, failure }: kv.TxnRequest): store.TxnRequest {
  return {
    type: 'txn',
    compares: compare.map(compareOf),
    success: success.map(opOf),
    failure: failure.map(opOf),
  }
}

function opOf({ request }: kv.RequestOp): store.KvRequest {
  if (request.case === 'requestRange') return rangeOf(request.value)
  if (request.case === 'requestPut') return putOf(request.value)
  if (request.case === 'requestDeleteRange') return deleteOf(request.value)
  if (request.case === 'requestTxn') return txnOf(request.value)
  throw new Error('an empty operation')
}

function compareOf({ key, rangeEnd, result, target: number, targetUnion: given }: kv.Compare): store.Compare {
  const base = {
    key: keyOf(key),
    rangeEnd: keyOf(rangeEnd),
    result: pick(['equal', 'greater', 'less', 'notEqual'], result),
  }
  const target = pick(['version', 'create', 'mod', 'value', 'lease'], number)
  if (target === 'value') return { ...base, target, operand: given.case === 'value' ? given.value : NO_BYTES }
  if (target === 'lease') return { ...base, target, operand: given.case === 'lease' ? given.value : 0n }
  const field = target === 'version' ? target : `${target}Revision`
  return { ...base, target, operand: given.case === field ? clamp(given.value as bigint) : 0 }
}

function pick<const T>(names: readonly T[], number: number): T {
  if (names[number] === undefined) throw new Error(`the unknown enum value ${number}`)
  return names[number]
}
