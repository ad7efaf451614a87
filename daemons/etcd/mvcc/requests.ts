// Facts about a request that need no state.
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import type { Status } from '#lib/grpc/status.ts'
import { hasDuplicate } from './duplicates.ts'
import type { Change, KvRequest, TxnRequest } from './types.ts'

/** The original's estimates of what a key and a lease take beside their own bytes. */
const PUT_COST_BYTES = 256
const GRANT_COST_BYTES = 64

/** `validate` returns the refusal of a request that is wrong whatever the store holds. */
export function validate(request: KvRequest, maxTxnOps: number): Status | undefined {
  const refusal = checkForm(request, maxTxnOps)
  if (refusal !== undefined) return refusal
  return request.type === 'txn' && hasDuplicate(request) ? ERRORS.duplicateKey : undefined
}

function checkForm(request: KvRequest, operationsLeft: number): Status | undefined {
  if (request.type === 'txn') return checkTxn(request, operationsLeft)
  if (request.key === '') return ERRORS.emptyKey
  if (request.type !== 'put') return undefined
  if (request.ignoreValue && request.value.length > 0) return ERRORS.valueProvided
  return request.ignoreLease && request.lease !== 0n ? ERRORS.leaseProvided : undefined
}

function checkTxn({ compares, success, failure }: TxnRequest, operationsLeft: number): Status | undefined {
  const left = operationsLeft - Math.max(compares.length, success.length, failure.length)
  if (left < 0) return ERRORS.tooManyOps
  for (const { key } of compares) if (key === '') return ERRORS.emptyKey
  return checkBranch(success, left) ?? checkBranch(failure, left)
}

function checkBranch(operations: readonly KvRequest[], operationsLeft: number): Status | undefined {
  for (const operation of operations) {
    const refusal = checkForm(operation, operationsLeft)
    if (refusal !== undefined) return refusal
  }
  return undefined
}

/** `costOf` returns the bytes that a change counts against the quota. A transaction costs its dearer branch. */
export function costOf(change: Change | KvRequest): number {
  if (change.type === 'put') return PUT_COST_BYTES + change.key.length + change.value.length
  if (change.type === 'txn') return Math.max(costOfAll(change.success), costOfAll(change.failure))
  return change.type === 'grant' ? GRANT_COST_BYTES : 0
}

function costOfAll(operations: readonly KvRequest[]): number {
  let cost = 0
  for (const operation of operations) cost += costOf(operation)
  return cost
}

/** `hasPut` tells whether a request is a put, or has one in any branch. */
export function hasPut(request: KvRequest): boolean {
  if (request.type !== 'txn') return request.type === 'put'
  return request.success.some(hasPut) || request.failure.some(hasPut)
}

/** `isReadOnly` tells whether a request has no put and no delete in any branch. */
export function isReadOnly(request: KvRequest): boolean {
  if (request.type !== 'txn') return request.type === 'range'
  return request.success.every(isReadOnly) && request.failure.every(isReadOnly)
}

/**
 * `isSerializable` tells whether a request may be read without a barrier: it has ranges, and all are serializable. A
 * transaction of compares alone has not asked for a stale answer, so it gets none.
 */
export function isSerializable(request: KvRequest): boolean {
  if (request.type !== 'txn') return request.type === 'range' && request.serializable
  const { success, failure } = request
  return success.length + failure.length > 0 && success.every(isSerializable) && failure.every(isSerializable)
}
