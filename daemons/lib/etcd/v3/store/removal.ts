import type { KeysResponse, RemoveOptions } from '../../types.ts'
import type { DeleteRangeResponse, TxnResponse } from '../generated/kv_pb.js'
import { refuse } from './failures.ts'
import { bareNode, nodeOf } from './nodes.ts'
import { contentsRange, fileKey, markerKey, pathOf } from './paths.ts'
import {
  absent,
  asExpected,
  compares,
  type Expected,
  foundIn,
  indexIn,
  look,
  mismatch,
  type Step,
  type Txn,
} from './txn.ts'

/** A `Removal` is a delete that has been checked. */
export interface Removal extends Expected {
  /** The most that it may delete. */
  reach: 'file' | 'emptyDirectory' | 'tree'
}

/** `checkRemoval` reads the options of a delete. @throws EtcdError for the root */
export function checkRemoval(key: string, options: RemoveOptions): Removal {
  const { prevValue = '', prevIndex = 0, dir, recursive } = options
  const expected = { path: pathOf(key), prevValue, prevIndex }
  if (expected.path === '') throw refuse('rootReadOnly', '/')
  if (compares(expected) || !(dir || recursive)) return { ...expected, reach: 'file' }
  return { ...expected, reach: recursive ? 'tree' : 'emptyDirectory' }
}

/** `removalTxn` returns the transaction of a delete. */
export function removalTxn(removal: Removal): Txn {
  const { path, reach } = removal
  const file = remove(fileKey(path))
  if (reach === 'file') return { compare: asExpected(removal), success: [file], failure: look(path) }
  const success = [file, remove(markerKey(path))]
  if (reach === 'emptyDirectory') return { compare: [absent(contentsRange(path))], success }
  return { success: [...success, { request: { case: 'requestDeleteRange', value: contentsRange(path) } }] }
}

/** `removed` reads the answer to a `removalTxn`. @throws EtcdError if nothing was deleted */
export function removed(removal: Removal, answer: TxnResponse): KeysResponse {
  const { path, reach } = removal
  const index = indexIn(answer)
  if (!answer.succeeded)
    throw reach === 'file'
      ? mismatch(removal, foundIn(answer), index)
      : refuse('directoryNotEmpty', path, index)
  const steps = answer.responses.map(({ response }) => response.value as DeleteRangeResponse)
  if (steps.every(({ deleted }) => deleted === 0n)) throw refuse('keyNotFound', path, index)
  const [previous] = steps.flatMap(({ prevKvs }) => prevKvs)
  const prevNode = previous === undefined ? bareNode(path, true, 0, 0) : nodeOf(previous)
  const node = bareNode(path, prevNode.dir, prevNode.createdIndex, index)
  return { action: compares(removal) ? 'compareAndDelete' : 'delete', node, prevNode, index }
}

function remove(key: Uint8Array): Step {
  return { request: { case: 'requestDeleteRange', value: { key, prevKv: true } } }
}
