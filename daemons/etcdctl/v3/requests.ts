// The requests of put, get and del. A transaction has the same words and flags for its operations.

import type { MessageInitShape } from '@bufbuild/protobuf'
import type { FlagSpec, Flags } from '#lib/cli/flags.ts'
import { quote } from '#lib/cli/quote.ts'
import {
  type DeleteRangeRequestSchema,
  RangeRequest_SortOrder as Order,
  type PutRequestSchema,
  type RangeRequestSchema,
  RangeRequest_SortTarget as Target,
} from '#lib/etcd/v3/generated/kv_pb.js'
import { prefixRange, ZERO } from '#lib/etcd/v3/keys.ts'
import { boolFlag, intFlag, textFlag } from '../command.ts'
import { messageOf } from '../exit.ts'
import { badArguments, EXIT, fail } from './exit.ts'
import { parseInteger } from './text.ts'

export const RANGE_FLAGS: readonly FlagSpec[] = [
  boolFlag('prefix', 'all keys that begin with <key>'),
  boolFlag('from-key', 'all keys from <key> on, in byte order'),
]

export const PUT_FLAGS: readonly FlagSpec[] = [
  { ...textFlag('lease', 'attach the key to this lease'), placeholder: 'id', default: '0' },
  boolFlag('prev-kv', 'show the key and value from before'),
  boolFlag('ignore-value', 'keep the value'),
  boolFlag('ignore-lease', 'keep the lease'),
]

export const GET_FLAGS: readonly FlagSpec[] = [
  ...RANGE_FLAGS,
  intFlag('rev', 'read at this revision'),
  intFlag('limit', 'the most keys to show'),
  textFlag('sort-by', 'CREATE, KEY, MODIFY, VALUE or VERSION'),
  textFlag('order', 'ASCEND or DESCEND'),
  boolFlag('keys-only', 'leave out the values'),
  boolFlag('count-only', 'only count the keys; needs --write-out=fields'),
  boolFlag('print-value-only', 'leave out the keys'),
  { ...textFlag('consistency', 'l: linearizable; s: serializable, which needs no quorum'), default: 'l' },
  intFlag('min-mod-rev', 'only keys last changed at this revision or later'),
  intFlag('max-mod-rev', 'only keys last changed at this revision or earlier'),
  intFlag('min-create-rev', 'only keys created at this revision or later'),
  intFlag('max-create-rev', 'only keys created at this revision or earlier'),
]

export const DEL_FLAGS: readonly FlagSpec[] = [
  ...RANGE_FLAGS,
  boolFlag('range', 'all keys from <key> up to, but not including, <range_end>'),
  boolFlag('prev-kv', 'show the deleted keys and values'),
]

const ORDERS = new Map([
  ['', Order.NONE],
  ['ASCEND', Order.ASCEND],
  ['DESCEND', Order.DESCEND],
])
const TARGETS = new Map([
  ['', Target.KEY],
  ['KEY', Target.KEY],
  ['CREATE', Target.CREATE],
  ['MODIFY', Target.MOD],
  ['VALUE', Target.VALUE],
  ['VERSION', Target.VERSION],
])

/** `putRequest` makes the request of `put`. @throws Failure */
export function putRequest(
  [key, value]: readonly Uint8Array[],
  flags: Flags,
): MessageInitShape<typeof PutRequestSchema> {
  const ignoreValue = flags.on('ignore-value')
  if (key === undefined || (value === undefined && !ignoreValue))
    throw badArguments('put command needs 1 argument and input from stdin or 2 arguments')
  if (value !== undefined && ignoreValue)
    throw badArguments("put command needs only 1 argument when 'ignore-value' is set")
  return {
    key,
    value: value ?? new Uint8Array(),
    lease: parseId(flags.text('lease'), 'lease ID'),
    prevKv: flags.on('prev-kv'),
    ignoreValue,
    ignoreLease: flags.on('ignore-lease'),
  }
}

/** `getRequest` makes the request of `get`. @throws Failure */
export function getRequest(
  words: readonly Uint8Array[],
  flags: Flags,
): MessageInitShape<typeof RangeRequestSchema> {
  const range = rangeOf('get', words, flags)
  if (flags.on('keys-only') && flags.on('count-only'))
    throw badArguments('`--keys-only` and `--count-only` cannot be set at the same time, choose one')
  const serializable = isSerializable(flags)
  const sortOrder = ORDERS.get(flags.text('order').toUpperCase())
  if (sortOrder === undefined) throw fail(EXIT.badFeature, `bad sort order ${flags.text('order')}`)
  const sortTarget = TARGETS.get(flags.text('sort-by').toUpperCase())
  if (sortTarget === undefined) throw fail(EXIT.badFeature, `bad sort target ${flags.text('sort-by')}`)
  const number = (name: string): bigint => BigInt(flags.number(name))
  return {
    ...range,
    limit: number('limit'),
    revision: number('rev'),
    // Keys come in this order anyway, and a server that is asked to sort reads the whole range.
    sortOrder: sortTarget === Target.KEY && sortOrder === Order.ASCEND ? Order.NONE : sortOrder,
    sortTarget,
    serializable,
    keysOnly: flags.on('keys-only'),
    countOnly: flags.on('count-only'),
    minModRevision: number('min-mod-rev'),
    maxModRevision: number('max-mod-rev'),
    minCreateRevision: number('min-create-rev'),
    maxCreateRevision: number('max-create-rev'),
  }
}

/** `delRequest` makes the request of `del`. @throws Failure */
export function delRequest(
  words: readonly Uint8Array[],
  flags: Flags,
): MessageInitShape<typeof DeleteRangeRequestSchema> {
  if (words.length > 2) throw badArguments(needsKey('del'))
  return { ...rangeOf('del', words, flags), prevKv: flags.on('prev-kv') }
}

/** `isSerializable` reads `--consistency`. @throws Failure */
export function isSerializable(flags: Flags): boolean {
  const word = flags.text('consistency')
  if (word !== 'l' && word !== 's') throw fail(EXIT.badFeature, `unknown consistency flag ${quote(word)}`)
  return word === 's'
}

/** `parseId` reads the id of a lease or member, which `what` names. @throws Failure */
export function parseId(text: string, what: string, kind: 'Int' | 'Uint' = 'Int'): bigint {
  try {
    return parseInteger(text, 16, kind)
  } catch (error) {
    throw badArguments(`bad ${what} (${messageOf(error)}), expecting ID in Hex`)
  }
}

/** `spanOf` applies `--prefix` or `--from-key` to a key. */
export function spanOf(
  key: Uint8Array,
  end: Uint8Array | undefined,
  flags: Flags,
): { key: Uint8Array; rangeEnd: Uint8Array } {
  if (flags.on('prefix')) return prefixRange(key)
  if (flags.on('from-key')) return { key: key.length === 0 ? ZERO : key, rangeEnd: ZERO }
  return { key, rangeEnd: end ?? new Uint8Array() }
}

function rangeOf(command: string, [key, end]: readonly Uint8Array[], flags: Flags) {
  if (key === undefined) throw badArguments(needsKey(command))
  if (flags.on('prefix') && flags.on('from-key'))
    throw badArguments('`--prefix` and `--from-key` cannot be set at the same time, choose one')
  if (end !== undefined && (flags.on('prefix') || flags.on('from-key')))
    throw badArguments('too many arguments, only accept one argument when `--prefix` or `--from-key` is set')
  return spanOf(key, end, flags)
}

function needsKey(command: string): string {
  return `${command} command needs one argument as key and an optional argument as range_end`
}
