import type { MessageInitShape } from '@bufbuild/protobuf'
import type { EtcdError } from '../../errors.ts'
import {
  Compare_CompareResult,
  Compare_CompareTarget,
  type CompareSchema,
  type RangeRequestSchema,
  type RangeResponse,
  type RequestOpSchema,
  type TxnRequestSchema,
  type TxnResponse,
} from '../generated/kv_pb.js'
import type { KeyValue } from '../generated/mvcc_pb.js'
import { bytesOf, textOf } from '../keys.ts'
import { refuse } from './failures.ts'
import { directoryRange, fileKey, type KeyRange } from './paths.ts'

export type Txn = MessageInitShape<typeof TxnRequestSchema>
export type Step = MessageInitShape<typeof RequestOpSchema>
export type Condition = MessageInitShape<typeof CompareSchema>

/** `Expected` describes the file that a change demands. `''` and 0 demand nothing. */
export interface Expected {
  path: string
  prevValue: string
  prevIndex: number
}

/** `Found` is the result of `look`. */
export interface Found {
  file: KeyValue | undefined
  isDirectory: boolean
}

const { EQUAL, GREATER } = Compare_CompareResult
const { CREATE, LEASE, MOD, VALUE } = Compare_CompareTarget

/** `absent` holds when a key does not exist, or a range is empty. */
export function absent(range: Pick<KeyRange, 'key'> | KeyRange): Condition {
  return { ...range, target: CREATE, result: EQUAL, targetUnion: { case: 'createRevision', value: 0n } }
}

/** `present` holds when a key exists. */
export function present(key: Uint8Array): Condition {
  return { key, target: CREATE, result: GREATER, targetUnion: { case: 'createRevision', value: 0n } }
}

/** `leased` holds when a key has this lease. A missing key has lease 0. */
export function leased(key: Uint8Array, value: bigint): Condition {
  return { key, target: LEASE, result: EQUAL, targetUnion: { case: 'lease', value } }
}

/** `compares` tells whether a change demands a value or an index. */
export function compares({ prevValue, prevIndex }: Expected): boolean {
  return prevValue !== '' || prevIndex > 0
}

/** `asExpected` holds when `mismatch` would find nothing. */
export function asExpected({ path, prevValue, prevIndex }: Expected): Condition[] {
  const key = fileKey(path)
  const all = [present(key)]
  if (prevValue !== '')
    all.push({ key, target: VALUE, result: EQUAL, targetUnion: { case: 'value', value: bytesOf(prevValue) } })
  if (prevIndex > 0)
    all.push({
      key,
      target: MOD,
      result: EQUAL,
      targetUnion: { case: 'modRevision', value: BigInt(prevIndex) },
    })
  return all
}

/** `mismatch` returns v2's error if the expected file was not found. */
export function mismatch(
  expected: Expected,
  { file, isDirectory }: Found,
  index: number,
): EtcdError | undefined {
  const { path, prevValue, prevIndex } = expected
  if (file === undefined) return refuse(isDirectory ? 'notFile' : 'keyNotFound', path, index)
  const causes: string[] = []
  if (prevValue !== '' && Buffer.compare(bytesOf(prevValue), file.value) !== 0)
    causes.push(`[${prevValue} != ${textOf(file.value)}]`)
  if (prevIndex > 0 && BigInt(prevIndex) !== file.modRevision)
    causes.push(`[${prevIndex} != ${file.modRevision}]`)
  return causes.length === 0 ? undefined : refuse('compareFailed', causes.join(' '), index)
}

/** `read` returns the step that reads a range. */
export function read(value: MessageInitShape<typeof RangeRequestSchema>): Step {
  return { request: { case: 'requestRange', value } }
}

/** `look` returns two steps that find out whether a path is a file or a directory. */
export function look(path: string, directory: Pick<KeyRange, 'key'> = directoryRange(path)): Step[] {
  return [read({ key: fileKey(path) }), read({ ...directory, limit: 1n, keysOnly: true })]
}

/** `foundIn` reads the answers to `look`, which come first. */
export function foundIn(answer: TxnResponse): Found {
  return { file: rangeIn(answer, 0).kvs[0], isDirectory: rangeIn(answer, 1).kvs.length > 0 }
}

/** `rangeIn` returns the answer to a step that was made by `read`. */
export function rangeIn({ responses }: TxnResponse, step: number): RangeResponse {
  return responses[step]!.response.value as RangeResponse
}

/** `indexIn` returns the store's revision after a call. Inner transactions do not have it. */
export function indexIn({ header }: Pick<TxnResponse, 'header'>): number {
  return Number(header!.revision)
}
