// Requests and answers as text. Checkers compare these texts, and show them when they differ.

import { Status } from '#lib/grpc/status.ts'
import type { KeyRange, KeyValue, KvRequest, RangeRequest } from '../../../../daemons/etcd/mvcc/types.ts'
import { textOf } from './keys.ts'
import type { Outcome, Write } from './model.ts'

/** `showKey` keeps zero bytes out of reports. */
export function showKey(key: string): string {
  return key.replaceAll('\0', '\\0')
}

/** `showRange` shows one key, or both ends of a range. */
export function showRange({ key, rangeEnd }: KeyRange): string {
  return rangeEnd === '' ? showKey(key) : `${showKey(key)}..${showKey(rangeEnd)}`
}

/** `showKv` shows all fields of a key. */
export function showKv(kv: KeyValue | undefined): string {
  if (kv === undefined) return 'none'
  const { key, value, createRevision, modRevision, version, lease } = kv
  return `${showKey(key)}=${showValue(value)} (create ${createRevision} mod ${modRevision} version ${version} lease ${lease})`
}

/** `showRequest` shows all that decides the outcome of a request. */
export function showRequest(request: Write | KvRequest): string {
  switch (request.type) {
    case 'range':
      return `get ${showRange(request)}${showSet(request, RANGE_OPTIONS)}`
    case 'put':
      return `put ${showKey(request.key)}=${showValue(request.value)}${showSet(request, PUT_OPTIONS)}`
    case 'delete':
      return `delete ${showRange(request)}${showSet(request, ['prevKv'])}`
    case 'txn': {
      const compares = request.compares.map(compare => {
        const operand = compare.target === 'value' ? showValue(compare.operand) : compare.operand
        return `${compare.target}(${showRange(compare)}) ${compare.result} ${operand}`
      })
      const [success, failure] = [request.success, request.failure].map(list =>
        list.map(showRequest).join('; '),
      )
      return `if ${compares.join(' and ')} then {${success}} else {${failure}}`
    }
    case 'compact':
      return `compact ${request.revision}`
    case 'grant':
      return `grant ${request.id} for ${request.ttlSeconds} s`
    case 'revoke':
      return `revoke ${request.id}`
    case 'checkpoint':
      return `checkpoint ${request.leases.map(({ id }) => id)}`
    case 'alarm':
      return `${request.isRaised ? 'raise' : 'disarm'} ${request.alarm} of ${request.member}`
    case 'users': {
      const { user = '', role = '' } = request as { user?: string; role?: string }
      const access = 'permission' in request ? request.permission.access : ''
      return [request.action, user, role, access].filter(word => word !== '').join(' ')
    }
  }
}

/** `showOutcome` shows an answer, without the revisions in the inner headers of a transaction. */
export function showOutcome(outcome: Outcome): string {
  if (outcome instanceof Status) return `error ${outcome.code} ${outcome.message}`
  return outcome.type === 'noted' ? 'done' : `revision ${outcome.revision}: ${showBody(outcome)}`
}

function showBody(result: Exclude<Outcome, Status | { type: 'noted' }>): string {
  switch (result.type) {
    case 'range':
      return `[${result.kvs.map(showKv).join(', ')}] of ${result.count}${result.more ? ', more' : ''}`
    case 'put':
      return `put over ${showKv(result.prevKv)}`
    case 'delete':
      return `deleted ${result.deleted} [${result.prevKvs.map(showKv).join(', ')}]`
    case 'txn':
      return `${result.succeeded ? 'success' : 'failure'} {${result.responses.map(showBody).join('; ')}}`
    case 'done':
      return 'done'
  }
}

const PUT_OPTIONS = ['lease', 'prevKv', 'ignoreValue', 'ignoreLease'] as const
const RANGE_OPTIONS: readonly (keyof RangeRequest)[] = [
  'revision',
  'limit',
  'sortOrder',
  'sortTarget',
  'keysOnly',
  'countOnly',
  'minModRevision',
  'maxModRevision',
  'minCreateRevision',
  'maxCreateRevision',
]
const DEFAULTS = new Set<unknown>([0, 0n, false, 'none', 'key'])

function showSet<T>(request: T, names: readonly (keyof T & string)[]): string {
  return names.map(name => (DEFAULTS.has(request[name]) ? '' : ` ${name} ${request[name]}`)).join('')
}

/** `showValue` counts the dots with which the traffic pads its values. */
function showValue(value: Uint8Array): string {
  return textOf(value).replace(/\.{4,}$/, dots => `+${dots.length}`)
}
