import { ERRORS } from '#lib/etcd/v3/errors.ts'
import type { Status } from '#lib/grpc/status.ts'
import { NONE, type Slot } from './files/segment.ts'
import { checkRevision } from './ranges.ts'
import type { Records } from './records.ts'
import type { State } from './state.ts'
import type { Compare, DeleteRequest, PutRequest, RangeRequest, TxnRequest } from './types.ts'

/** A `Plan` is a transaction whose compares, also the inner ones, have chosen the branches. */
export interface Plan {
  type: 'plan'
  succeeded: boolean
  steps: (RangeRequest | PutRequest | DeleteRequest | Plan)[]
}

/** `planOf` evaluates all compares, and changes nothing. */
export function planOf(state: State, txn: TxnRequest): Plan {
  const succeeded = txn.compares.every(compare => holds(state, compare))
  const branch = succeeded ? txn.success : txn.failure
  return {
    type: 'plan',
    succeeded,
    steps: branch.map(step => (step.type === 'txn' ? planOf(state, step) : step)),
  }
}

/** `checkPlan` finds any reason to fail before the first step runs. As in the original, the puts are checked first. */
export function checkPlan(state: State, plan: Plan): Status | undefined {
  return firstRefusal(state, plan, 'put') ?? firstRefusal(state, plan, 'range')
}

/** `checkPut` refuses a put whose key or lease is missing. */
export function checkPut(state: State, put: PutRequest): Status | undefined {
  if ((put.ignoreValue || put.ignoreLease) && state.current(put.key) === NONE) return ERRORS.keyNotFound
  return put.lease === 0n || state.leases.has(put.lease) ? undefined : ERRORS.leaseNotFound
}

function firstRefusal(state: State, plan: Plan, type: 'put' | 'range'): Status | undefined {
  for (const step of plan.steps) {
    let refusal: Status | undefined
    if (step.type === 'plan') refusal = firstRefusal(state, step, type)
    else if (step.type !== type) continue
    else if (step.type === 'put') refusal = checkPut(state, step)
    else refusal = checkRevision(state, step.revision)
    if (refusal !== undefined) return refusal
  }
  return undefined
}

function holds(state: State, compare: Compare): boolean {
  const slots = state.currentIn(compare)
  if (slots.length > 0) return slots.every(slot => fits(compare.result, order(state.records, slot, compare)))
  return compare.target !== 'value' && fits(compare.result, orderOf(0, compare.operand))
}

function order(records: Records, slot: Slot, compare: Compare): number {
  if (compare.target === 'value') return Buffer.compare(records.value(slot), compare.operand)
  return orderOf(records[compare.target](slot), compare.operand)
}

function orderOf(actual: number | bigint, operand: number | bigint): number {
  return Number(actual > operand) - Number(actual < operand)
}

function fits(result: Compare['result'], order: number): boolean {
  switch (result) {
    case 'equal':
      return order === 0
    case 'notEqual':
      return order !== 0
    case 'greater':
      return order > 0
    case 'less':
      return order < 0
  }
}
