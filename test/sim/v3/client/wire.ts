// Between the model's requests and the API's messages, by the generated code and without the server's own codecs.

import type { DescMethod, MessageInitShape } from '@bufbuild/protobuf'
import { Auth } from '#lib/etcd/v3/generated/auth_pb.js'
import {
  type CompareSchema,
  type DeleteRangeResponse,
  KV,
  type PutResponse,
  type RangeResponse,
  type RequestOpSchema,
  type TxnResponse,
} from '#lib/etcd/v3/generated/kv_pb.js'
import { Lease } from '#lib/etcd/v3/generated/lease_pb.js'
import { Maintenance } from '#lib/etcd/v3/generated/maintenance_pb.js'
import type { KeyValue as WireKeyValue } from '#lib/etcd/v3/generated/mvcc_pb.js'
import type { Compare, KeyRange, KeyValue, KvRequest, KvResult } from '../../../../daemons/etcd/mvcc/types.ts'
import type { UserChange } from '../../../../daemons/etcd/users/types.ts'
import { textOf } from '../model/keys.ts'
import type { Outcome, Write } from '../model/model.ts'
import { bytesOf } from '../model/requests.ts'

// Each list holds the names of an enum in the order of their numbers.
const SORT_ORDERS = ['none', 'ascend', 'descend']
const SORT_TARGETS = ['key', 'version', 'create', 'mod', 'value']
const RESULTS = ['equal', 'greater', 'less', 'notEqual']
const TARGETS = ['version', 'create', 'mod', 'value', 'lease']
const ACCESSES = ['read', 'write', 'readwrite']

const OPERANDS = { version: 'version', create: 'createRevision', mod: 'modRevision' } as const
const KV_METHODS = { range: 'range', put: 'put', delete: 'deleteRange', txn: 'txn' } as const
const OPERATIONS = {
  range: 'requestRange',
  put: 'requestPut',
  delete: 'requestDeleteRange',
  txn: 'requestTxn',
} as const

/** A `Wired` is a request as a call. */
export type Wired = [method: DescMethod, message: Record<string, unknown>]

/** `wire` chooses the method and makes the message. */
export function wire(request: Write | KvRequest, isPhysical = false): Wired {
  switch (request.type) {
    case 'compact':
      return [KV.method.compact, { revision: BigInt(request.revision), physical: isPhysical }]
    case 'grant':
      return [Lease.method.leaseGrant, { ID: request.id, TTL: BigInt(request.ttlSeconds) }]
    case 'revoke':
      return [Lease.method.leaseRevoke, { ID: request.id }]
    case 'alarm': {
      const memberID = BigInt(`0x${request.member}`)
      return [Maintenance.method.alarm, { action: request.isRaised ? 1 : 2, memberID, alarm: 1 }]
    }
    case 'checkpoint':
      throw new Error('only a leader makes checkpoints')
    case 'users':
      return wireUsers(request)
    default:
      return [KV.method[KV_METHODS[request.type]], messageOf(request)]
  }
}

/** `outcomeOf` reads the response to a request that `wire` made. */
export function outcomeOf({ type }: Write | KvRequest, response: object): Outcome {
  if (type === 'grant' || type === 'revoke') return { type: 'done', revision: revisionOf(response) }
  return type in KV_METHODS ? resultOf(response as TxnResponse) : { type: 'noted' }
}

/** `revisionOf` reads the header of a response. */
export function revisionOf(response: object): number {
  return Number((response as TxnResponse).header?.revision ?? 0)
}

/** `rangeOf` gives the ends of a range as bytes. */
export function rangeOf({ key, rangeEnd }: KeyRange): { key: Uint8Array; rangeEnd: Uint8Array } {
  return { key: bytesOf(key), rangeEnd: bytesOf(rangeEnd) }
}

/** `kvOf` reads a key with its value. */
export function kvOf({ key, value, lease, createRevision, modRevision, version }: WireKeyValue): KeyValue {
  const numbers = { createRevision: Number(createRevision), modRevision: Number(modRevision) }
  return { key: textOf(key), value, lease, version: Number(version), ...numbers }
}

function messageOf(request: KvRequest): Record<string, unknown> {
  switch (request.type) {
    case 'range': {
      const numbers = Object.entries(request).filter(([, value]) => typeof value === 'number')
      return {
        ...request,
        ...rangeOf(request),
        ...Object.fromEntries(numbers.map(([name, value]) => [name, BigInt(value)])),
        sortOrder: SORT_ORDERS.indexOf(request.sortOrder),
        sortTarget: SORT_TARGETS.indexOf(request.sortTarget),
      }
    }
    case 'put':
      return { ...request, key: bytesOf(request.key) }
    case 'delete':
      return { ...request, ...rangeOf(request) }
    case 'txn': {
      const { compares, success, failure } = request
      return { compare: compares.map(compareOf), success: success.map(opOf), failure: failure.map(opOf) }
    }
  }
}

function opOf(request: KvRequest): MessageInitShape<typeof RequestOpSchema> {
  return { request: { case: OPERATIONS[request.type], value: messageOf(request) } }
}

function compareOf(compare: Compare): MessageInitShape<typeof CompareSchema> {
  const { target, operand, result } = compare
  const common = { ...rangeOf(compare), result: RESULTS.indexOf(result), target: TARGETS.indexOf(target) }
  if (target === 'value') return { ...common, targetUnion: { case: target, value: operand } }
  if (target === 'lease') return { ...common, targetUnion: { case: target, value: operand } }
  return { ...common, targetUnion: { case: OPERANDS[target], value: BigInt(operand) } }
}

function resultOf(response: RangeResponse | PutResponse | DeleteRangeResponse | TxnResponse): KvResult {
  const revision = revisionOf(response)
  switch (response.$typeName) {
    case 'etcdserverpb.RangeResponse': {
      const { kvs, more, count } = response
      return { type: 'range', revision, kvs: kvs.map(kvOf), more, count: Number(count) }
    }
    case 'etcdserverpb.PutResponse':
      return { type: 'put', revision, prevKv: response.prevKv && kvOf(response.prevKv) }
    case 'etcdserverpb.DeleteRangeResponse':
      return {
        type: 'delete',
        revision,
        deleted: Number(response.deleted),
        prevKvs: response.prevKvs.map(kvOf),
      }
    case 'etcdserverpb.TxnResponse': {
      const responses = response.responses.map(({ response }) => resultOf(response.value!))
      return { type: 'txn', revision, succeeded: response.succeeded, responses }
    }
  }
}

function wireUsers(change: UserChange): Wired {
  const { method } = Auth
  switch (change.action) {
    case 'enable':
      return [method.authEnable, {}]
    case 'addUser':
      return [method.userAdd, { name: change.user, options: { noPassword: true } }]
    case 'addRole':
      return [method.roleAdd, { name: change.role }]
    case 'grantRole':
      return [method.userGrantRole, { user: change.user, role: change.role }]
    case 'revokeRole':
      return [method.userRevokeRole, { name: change.user, role: change.role }]
    case 'grantPermission': {
      const perm = { ...rangeOf(change.permission), permType: ACCESSES.indexOf(change.permission.access) }
      return [method.roleGrantPermission, { name: change.role, perm }]
    }
    case 'revokePermission':
      return [method.roleRevokePermission, { role: change.role, ...rangeOf(change) }]
    default:
      throw new Error(`no client asks for ${change.action}`)
  }
}
