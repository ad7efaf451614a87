// The form of a change in the log: docs/protocols/etcd-v3-storage.md, "Changes".
import { FieldReader, FieldWriter } from './fields.ts'
import type { Alarm, Change, Compare, KvRequest, PutRequest, RangeRequest } from './types.ts'

// A name's place in these lists is its stored code. New names go to the end.
const TYPES = ['range', 'put', 'delete', 'txn', 'compact', 'grant', 'revoke', 'checkpoint', 'alarm'] as const
const SORT_ORDERS = ['none', 'ascend', 'descend'] as const
const SORT_TARGETS = ['key', 'version', 'create', 'mod', 'value'] as const
const RESULTS = ['equal', 'greater', 'less', 'notEqual'] as const
const TARGETS = ['version', 'create', 'mod', 'value', 'lease'] as const
const ALARMS = ['nospace', 'corrupt'] as const
const FLAG = [false, true] as const

const PUT = { prevKv: 1, ignoreValue: 2, ignoreLease: 4, hasLease: 8 }
const RANGE = { serializable: 1, keysOnly: 2, countOnly: 4, hasNumbers: 8 }
const RANGE_NUMBERS = [
  'limit',
  'revision',
  'minModRevision',
  'maxModRevision',
  'minCreateRevision',
  'maxCreateRevision',
] as const

const scratch = new FieldWriter()

/** `encodeStoreChange` returns the bytes of a change, behind `headroom` bytes that the caller must fill. */
export function encodeStoreChange(change: Change, headroom = 0): Buffer {
  scratch.clear()
  write(scratch, change)
  return scratch.take(headroom)
}

/**
 * `decodeStoreChange` reads the change that fills `bytes` from `at` on. Its values share their memory with `bytes`.
 *
 * @throws UserError for bytes that are not a change of this version
 */
export function decodeStoreChange(bytes: Uint8Array, at = 0): Change {
  const reader: FieldReader = new FieldReader(bytes, at, 'a v3 change in the log')
  const change = read(reader)
  if (change.type === 'range') reader.fail('is a read')
  reader.end()
  return change
}

/** `writeAlarm` writes the form that changes and manifests share. */
export function writeAlarm(writer: FieldWriter, { member, alarm }: Alarm): void {
  writer.key(member)
  writer.byte(ALARMS.indexOf(alarm))
}

/** `readAlarm` reverses `writeAlarm`. */
export function readAlarm(reader: FieldReader): Alarm {
  return { member: reader.key(), alarm: reader.choice(ALARMS) }
}

function write(writer: FieldWriter, change: Change | RangeRequest): void {
  writer.byte(TYPES.indexOf(change.type))
  switch (change.type) {
    case 'range':
      writeRange(writer, change)
      break
    case 'put':
      writePut(writer, change)
      break
    case 'delete':
      writer.key(change.key)
      writer.key(change.rangeEnd)
      writer.byte(Number(change.prevKv))
      break
    case 'txn':
      writer.count(change.compares.length)
      for (const compare of change.compares) writeCompare(writer, compare)
      writeBranch(writer, change.success)
      writeBranch(writer, change.failure)
      break
    case 'compact':
      writer.number(change.revision)
      break
    case 'grant':
      writer.id(change.id)
      writer.number(change.ttlSeconds)
      break
    case 'revoke':
      writer.id(change.id)
      break
    case 'checkpoint':
      writer.count(change.leases.length)
      for (const { id, remainingSeconds } of change.leases) {
        writer.id(id)
        writer.number(remainingSeconds)
      }
      break
    case 'alarm':
      writer.byte(Number(change.isRaised))
      writeAlarm(writer, change)
  }
}

function read(reader: FieldReader): Change | RangeRequest {
  const type = reader.choice(TYPES)
  switch (type) {
    case 'range':
      return readRange(reader)
    case 'put':
      return readPut(reader)
    case 'delete':
      return { type, key: reader.key(), rangeEnd: reader.key(), prevKv: reader.choice(FLAG) }
    case 'txn':
      return {
        type,
        compares: reader.list(readCompare),
        success: reader.list(readOperation),
        failure: reader.list(readOperation),
      }
    case 'compact':
      return { type, revision: reader.number() }
    case 'grant':
      return { type, id: reader.id(), ttlSeconds: reader.number() }
    case 'revoke':
      return { type, id: reader.id() }
    case 'checkpoint':
      return { type, leases: reader.list(() => ({ id: reader.id(), remainingSeconds: reader.number() })) }
    case 'alarm':
      return { type, isRaised: reader.choice(FLAG), ...readAlarm(reader) }
  }
}

function writeBranch(writer: FieldWriter, operations: readonly KvRequest[]): void {
  writer.count(operations.length)
  for (const operation of operations) write(writer, operation)
}

function readOperation(reader: FieldReader): KvRequest {
  const operation = read(reader)
  const { type } = operation
  if (type === 'range' || type === 'put' || type === 'delete' || type === 'txn') return operation
  return reader.fail(`has the operation ${type} in a transaction`)
}

function writePut(writer: FieldWriter, put: PutRequest): void {
  const hasLease = put.lease !== 0n
  writer.byte(
    (put.prevKv ? PUT.prevKv : 0) |
      (put.ignoreValue ? PUT.ignoreValue : 0) |
      (put.ignoreLease ? PUT.ignoreLease : 0) |
      (hasLease ? PUT.hasLease : 0),
  )
  writer.key(put.key)
  writer.block(put.value)
  if (hasLease) writer.id(put.lease)
}

function readPut(reader: FieldReader): PutRequest {
  const flags = readFlags(reader)
  return {
    type: 'put',
    key: reader.key(),
    value: reader.block(),
    lease: (flags & PUT.hasLease) === 0 ? 0n : reader.id(),
    prevKv: (flags & PUT.prevKv) !== 0,
    ignoreValue: (flags & PUT.ignoreValue) !== 0,
    ignoreLease: (flags & PUT.ignoreLease) !== 0,
  }
}

function writeRange(writer: FieldWriter, range: RangeRequest): void {
  const hasNumbers = RANGE_NUMBERS.some(name => range[name] !== 0)
  writer.byte(
    (range.serializable ? RANGE.serializable : 0) |
      (range.keysOnly ? RANGE.keysOnly : 0) |
      (range.countOnly ? RANGE.countOnly : 0) |
      (hasNumbers ? RANGE.hasNumbers : 0),
  )
  writer.key(range.key)
  writer.key(range.rangeEnd)
  writer.byte(SORT_ORDERS.indexOf(range.sortOrder))
  writer.byte(SORT_TARGETS.indexOf(range.sortTarget))
  if (hasNumbers) for (const name of RANGE_NUMBERS) writer.number(range[name])
}

function readRange(reader: FieldReader): RangeRequest {
  const flags = readFlags(reader)
  const range: RangeRequest = {
    type: 'range',
    key: reader.key(),
    rangeEnd: reader.key(),
    limit: 0,
    revision: 0,
    sortOrder: reader.choice(SORT_ORDERS),
    sortTarget: reader.choice(SORT_TARGETS),
    serializable: (flags & RANGE.serializable) !== 0,
    keysOnly: (flags & RANGE.keysOnly) !== 0,
    countOnly: (flags & RANGE.countOnly) !== 0,
    minModRevision: 0,
    maxModRevision: 0,
    minCreateRevision: 0,
    maxCreateRevision: 0,
  }
  if ((flags & RANGE.hasNumbers) !== 0) for (const name of RANGE_NUMBERS) range[name] = reader.number()
  return range
}

/** Puts and ranges have four flags each. An unknown flag must not be ignored: members would apply differently. */
function readFlags(reader: FieldReader): number {
  const flags = reader.byte()
  return flags < 16 ? flags : reader.fail(`has the flags ${flags}, which this version does not know`)
}

function writeCompare(writer: FieldWriter, compare: Compare): void {
  writer.key(compare.key)
  writer.key(compare.rangeEnd)
  writer.byte(RESULTS.indexOf(compare.result))
  writer.byte(TARGETS.indexOf(compare.target))
  if (compare.target === 'value') writer.block(compare.operand)
  else if (compare.target === 'lease') writer.id(compare.operand)
  else writer.number(compare.operand)
}

function readCompare(reader: FieldReader): Compare {
  const key = reader.key()
  const rangeEnd = reader.key()
  const result = reader.choice(RESULTS)
  const target = reader.choice(TARGETS)
  if (target === 'value') return { key, rangeEnd, result, target, operand: reader.block() }
  if (target === 'lease') return { key, rangeEnd, result, target, operand: reader.id() }
  return { key, rangeEnd, result, target, operand: reader.number() }
}
