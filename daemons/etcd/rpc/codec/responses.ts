// The responses of the KV and Watch services, written directly from the store's types. `Writer` works from back to
// front, so each function names its fields in falling order.
import { CODE, Status } from '#lib/grpc/status.ts'
import type { MemberService } from '../../member/service.ts'
import type { KeyValue, KvResult, WatchAnswer, WatchEvent } from '../../mvcc/types.ts'
import { Reader } from './reader.ts'
import { Writer } from './writer.ts'

/** gRPC's prefix has room for more, but no client takes it. */
const RESPONSE_BYTES_MAX = 2 ** 31 - 1
/** The tags, lengths and numbers of one KeyValue in a list never take more. */
const KV_OVERHEAD_MAX = 64
const OPERATION_FIELDS = { range: 1, put: 2, delete: 3, txn: 4 } as const

/** `Responses` encodes the responses of one member. */
export class Responses {
  readonly #out = new Writer()
  readonly #member: Pick<MemberService, 'term'>
  /** The first two fields of every header. */
  readonly #ids: Uint8Array
  readonly #events = new WeakMap<readonly WatchEvent[], Uint8Array>()

  constructor(member: Pick<MemberService, 'clusterId' | 'id' | 'term'>) {
    this.#member = member
    this.#out.id(2, BigInt(`0x${member.id}`))
    this.#out.id(1, BigInt(`0x${member.clusterId}`))
    this.#ids = this.#out.take().slice()
  }

  /** `result` encodes the response to a Range, Put, DeleteRange or Txn, or says that it is too large. */
  result(result: KvResult): Uint8Array | Status {
    const bytes = boundOf(result)
    if (bytes > RESPONSE_BYTES_MAX) {
      const sizes = `(${bytes} vs. ${RESPONSE_BYTES_MAX})`
      return new Status(CODE.resourceExhausted, `grpc: trying to send message larger than max ${sizes}`)
    }
    this.#out.reserve(bytes)
    this.#body(result)
    this.#header(result.revision)
    return this.#out.take()
  }

  /** `watchHead` encodes a WatchResponse without its events, which `events` provides. */
  watchHead(answer: WatchAnswer, isFragment = false): Uint8Array {
    const out = this.#out
    const { type } = answer
    out.flag(7, isFragment)
    if (type === 'refused') out.bytes(6, Buffer.from(answer.reason))
    if (type === 'compacted') out.number(5, answer.compactRevision)
    out.flag(4, type === 'refused' || type === 'cancelled' || type === 'compacted')
    out.flag(3, type === 'refused' || type === 'created')
    out.id(2, answer.watchId)
    this.#header(type === 'compacted' ? 0 : answer.revision)
    return out.take()
  }

  /** `events` encodes the events of a WatchResponse, once for all watches that share the array. */
  events(events: readonly WatchEvent[]): Uint8Array {
    const known = this.#events.get(events)
    if (known !== undefined) return known
    const out = this.#out
    out.reserve(events.reduce((sum, { kv, prevKv }) => sum + boundOfKv(kv) + boundOfKv(prevKv), 0))
    for (let at = events.length - 1; at >= 0; at--) {
      const { kv, prevKv } = events[at]!
      const mark = out.length
      if (prevKv !== undefined) this.#kv(3, prevKv)
      this.#kv(2, kv)
      out.flag(1, kv.version === 0)
      out.wrap(11, mark)
    }
    const bytes = out.take()
    this.#events.set(events, bytes)
    return bytes
  }

  #header(revision: number): void {
    const out = this.#out
    const mark = out.length
    out.number(4, this.#member.term)
    out.number(3, revision)
    out.raw(this.#ids)
    out.wrap(1, mark)
  }

  #body(result: KvResult): void {
    const out = this.#out
    if (result.type === 'range') {
      out.number(4, result.count)
      out.flag(3, result.more)
      this.#kvs(2, result.kvs)
    } else if (result.type === 'put') {
      if (result.prevKv !== undefined) this.#kv(2, result.prevKv)
    } else if (result.type === 'delete') {
      this.#kvs(3, result.prevKvs)
      out.number(2, result.deleted)
    } else {
      for (let at = result.responses.length - 1; at >= 0; at--) this.#operation(result.responses[at]!)
      out.flag(2, result.succeeded)
    }
  }

  /** `#operation` writes a ResponseOp, whose header has only the revision. That of a transaction is empty. */
  #operation(result: KvResult): void {
    const out = this.#out
    const mark = out.length
    this.#body(result)
    const header = out.length
    if (result.type !== 'txn') out.number(3, result.revision)
    out.wrap(1, header)
    out.wrap(OPERATION_FIELDS[result.type], mark)
    out.wrap(3, mark)
  }

  #kvs(field: number, kvs: readonly KeyValue[]): void {
    for (let at = kvs.length - 1; at >= 0; at--) this.#kv(field, kvs[at]!)
  }

  #kv(field: number, kv: KeyValue): void {
    const out = this.#out
    const mark = out.length
    out.id(6, kv.lease)
    out.bytes(5, kv.value)
    out.number(4, kv.version)
    out.number(3, kv.modRevision)
    out.number(2, kv.createRevision)
    out.key(1, kv.key)
    out.wrap(field, mark)
  }
}

/** `cutEvents` cuts the result of `Responses.events` between events. Only a piece of one event exceeds the limit. */
export function cutEvents(events: Uint8Array, bytesMax: number): Uint8Array[] {
  const pieces: Uint8Array[] = []
  const from = new Reader(events)
  let start = 0
  let end = 0
  for (let tag = from.field(); tag !== 0; tag = from.field()) {
    from.skip(tag)
    if (end > start && from.offset - start > bytesMax) {
      pieces.push(events.subarray(start, end))
      start = end
    }
    end = from.offset
  }
  pieces.push(events.subarray(start))
  return pieces
}

/** `boundOf` returns a size that the encoded result does not exceed. */
function boundOf(result: KvResult): number {
  let bytes = KV_OVERHEAD_MAX
  if (result.type === 'put') bytes += boundOfKv(result.prevKv)
  else if (result.type === 'txn') for (const inner of result.responses) bytes += boundOf(inner)
  else for (const kv of result.type === 'range' ? result.kvs : result.prevKvs) bytes += boundOfKv(kv)
  return bytes
}

function boundOfKv(kv: KeyValue | undefined): number {
  return kv === undefined ? 0 : kv.key.length + kv.value.length + KV_OVERHEAD_MAX
}
