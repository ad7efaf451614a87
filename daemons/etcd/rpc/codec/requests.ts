// The requests of the KV service, read directly into the store's types. Field numbers are those of kv.proto.
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { CODE, Status } from '#lib/grpc/status.ts'
import type {
  Compare,
  DeleteRequest,
  KvRequest,
  PutRequest,
  RangeRequest,
  TxnRequest,
} from '../../mvcc/types.ts'
import { deleteOf, NO_BYTES, putOf, rangeOf, txnOf } from '../requests.ts'
import { Reader } from './reader.ts'

/** The default of `--max-txn-ops` allows this depth. A higher setting does not raise it, so that recursion is bounded. */
export const NESTING_MAX = 129

/** The original takes an unknown comparison for true, which would let a guarded write through. */
export const INVALID_COMPARE = new Status(CODE.invalidArgument, 'etcdserver: invalid compare option')

const SORT_ORDERS = ['none', 'ascend', 'descend'] as const
const SORT_TARGETS = ['key', 'version', 'create', 'mod', 'value'] as const
const RESULTS = ['equal', 'greater', 'less', 'notEqual'] as const
const TARGETS = ['version', 'create', 'mod', 'value', 'lease'] as const
/** The operands of a compare are the fields from this one on, in the order of `TARGETS`. */
const FIRST_OPERAND = 4

/** `decodeRange` reads a RangeRequest. Like its siblings, it throws a `Status` for bytes that are none. */
export function decodeRange(bytes: Uint8Array): RangeRequest {
  return readRange(new Reader(bytes))
}

/** `decodePut` reads a PutRequest. Its value is a view of `bytes`. */
export function decodePut(bytes: Uint8Array): PutRequest {
  return readPut(new Reader(bytes))
}

/** `decodeDelete` reads a DeleteRangeRequest. */
export function decodeDelete(bytes: Uint8Array): DeleteRequest {
  return readDelete(new Reader(bytes))
}

/** `decodeTxn` reads a TxnRequest. Its values are views of `bytes`. */
export function decodeTxn(bytes: Uint8Array): TxnRequest {
  return readTxn(new Reader(bytes), 1)
}

function readRange(from: Reader, range = rangeOf('')): RangeRequest {
  for (let tag = from.field(); tag !== 0; tag = from.field()) {
    const field = tag >>> 3
    if (field === 1) range.key = from.key(tag)
    else if (field === 2) range.rangeEnd = from.key(tag)
    else if (field === 3) range.limit = Math.max(0, from.number(tag))
    else if (field === 4) range.revision = Math.max(0, from.number(tag))
    else if (field === 5) range.sortOrder = known(SORT_ORDERS[from.choice(tag)], ERRORS.invalidSort)
    else if (field === 6) range.sortTarget = known(SORT_TARGETS[from.choice(tag)], ERRORS.invalidSort)
    else if (field === 7) range.serializable = from.flag(tag)
    else if (field === 8) range.keysOnly = from.flag(tag)
    else if (field === 9) range.countOnly = from.flag(tag)
    else if (field === 10) range.minModRevision = from.number(tag)
    else if (field === 11) range.maxModRevision = from.number(tag)
    else if (field === 12) range.minCreateRevision = from.number(tag)
    else if (field === 13) range.maxCreateRevision = from.number(tag)
    else from.skip(tag)
  }
  return range
}

function readPut(from: Reader, put = putOf('', NO_BYTES, 0n)): PutRequest {
  for (let tag = from.field(); tag !== 0; tag = from.field()) {
    const field = tag >>> 3
    if (field === 1) put.key = from.key(tag)
    else if (field === 2) put.value = from.bytes(tag)
    else if (field === 3) put.lease = from.id(tag)
    else if (field === 4) put.prevKv = from.flag(tag)
    else if (field === 5) put.ignoreValue = from.flag(tag)
    else if (field === 6) put.ignoreLease = from.flag(tag)
    else from.skip(tag)
  }
  return put
}

function readDelete(from: Reader, request = deleteOf('')): DeleteRequest {
  for (let tag = from.field(); tag !== 0; tag = from.field()) {
    const field = tag >>> 3
    if (field === 1) request.key = from.key(tag)
    else if (field === 2) request.rangeEnd = from.key(tag)
    else if (field === 3) request.prevKv = from.flag(tag)
    else from.skip(tag)
  }
  return request
}

function readTxn(from: Reader, depth: number, txn = txnOf([], [], [])): TxnRequest {
  if (depth > NESTING_MAX) throw ERRORS.tooManyOps
  for (let tag = from.field(); tag !== 0; tag = from.field()) {
    const field = tag >>> 3
    if (field > 3) {
      from.skip(tag)
      continue
    }
    const outer = from.enter(tag)
    if (field === 1) txn.compares.push(readCompare(from))
    else if (field === 2) txn.success.push(readOperation(from, depth))
    else txn.failure.push(readOperation(from, depth))
    from.leave(outer)
  }
  return txn
}

/** `readOperation` reads a RequestOp. As protobuf demands, a message that comes twice is merged. */
function readOperation(from: Reader, depth: number): KvRequest {
  let op: KvRequest | undefined
  for (let tag = from.field(); tag !== 0; tag = from.field()) {
    const field = tag >>> 3
    if (field > 4) {
      from.skip(tag)
      continue
    }
    const outer = from.enter(tag)
    if (field === 1) op = readRange(from, op?.type === 'range' ? op : undefined)
    else if (field === 2) op = readPut(from, op?.type === 'put' ? op : undefined)
    else if (field === 3) op = readDelete(from, op?.type === 'delete' ? op : undefined)
    else op = readTxn(from, depth + 1, op?.type === 'txn' ? op : undefined)
    from.leave(outer)
  }
  return known(op, ERRORS.keyNotFound)
}

function readCompare(from: Reader): Compare {
  let result: Compare['result'] = 'equal'
  let target: Compare['target'] = 'version'
  let key = ''
  let rangeEnd = ''
  let operand: Compare['operand'] = 0
  let operandOf: Compare['target'] | undefined
  for (let tag = from.field(); tag !== 0; tag = from.field()) {
    const field = tag >>> 3
    if (field === 1) result = known(RESULTS[from.choice(tag)], INVALID_COMPARE)
    else if (field === 2) target = known(TARGETS[from.choice(tag)], INVALID_COMPARE)
    else if (field === 3) key = from.key(tag)
    else if (field === 64) rangeEnd = from.key(tag)
    else if (field >= FIRST_OPERAND + TARGETS.length) from.skip(tag)
    else {
      operandOf = TARGETS[field - FIRST_OPERAND]
      if (operandOf === 'value') operand = from.bytes(tag)
      else operand = operandOf === 'lease' ? from.id(tag) : from.number(tag)
    }
  }
  // An operand for another target counts as none.
  if (operandOf !== target) operand = target === 'value' ? NO_BYTES : target === 'lease' ? 0n : 0
  return { key, rangeEnd, result, target, operand } as Compare
}

function known<T>(value: T | undefined, otherwise: Status): T {
  if (value === undefined) throw otherwise
  return value
}
