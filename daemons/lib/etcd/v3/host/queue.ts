import { create } from '@bufbuild/protobuf'
import { CODE } from '../../../grpc/status.ts'
import { ERRORS } from '../errors.ts'
import { abortError, CallError, isError } from '../failure.ts'
import { type ResponseHeader, ResponseHeaderSchema } from '../generated/header_pb.js'
import {
  Compare_CompareTarget,
  KV,
  RangeRequest_SortOrder,
  RangeRequest_SortTarget,
} from '../generated/kv_pb.js'
import { Event_EventType, type KeyValue } from '../generated/mvcc_pb.js'
import { type Bytes, bytesOf, prefixRange } from '../keys.ts'
import type { V3Client } from './client.ts'
import type { Session } from './lease.ts'
import { Watcher } from './watch.ts'

/** `SessionExpiredError` reports that a session ended while it waited for a lock or an election. */
export class SessionExpiredError extends Error {
  constructor(options?: ErrorOptions) {
    super('mutex: session is expired', options)
    this.name = 'SessionExpiredError'
  }
}

/** `queueRange` returns the range of the keys that wait for a name. */
export function queueRange(name: Bytes): { key: Uint8Array; rangeEnd: Uint8Array } {
  return prefixRange(Buffer.concat([bytesOf(name), bytesOf('/')]))
}

/** `firstOf` returns the oldest key of a queue, if there is one, and the header of the read. */
export async function firstOf(
  client: V3Client,
  name: Bytes,
  signal?: AbortSignal,
): Promise<{ first: KeyValue | undefined; header: ResponseHeader }> {
  const request = { ...queueRange(name), ...oneByAge(RangeRequest_SortOrder.ASCEND) }
  const { kvs, header } = await client.call(KV.method.range, request, { signal })
  return { first: kvs[0], header: header ?? create(ResponseHeaderSchema) }
}

/**
 * A `Place` is a session's key in the queue for a lock or an election: `NAME/LEASE`. The oldest key is first. Clients of
 * every language, and the server's own services, use the same keys.
 */
export class Place {
  readonly key: Uint8Array
  readonly #session: Session
  readonly #name: Bytes
  /** The revision that made the key; 0 while there is none. */
  #created = 0n

  constructor(session: Session, name: Bytes) {
    this.#session = session
    this.#name = name
    this.key = Buffer.concat([queueRange(name).key, bytesOf(session.lease.toString(16))])
  }

  /**
   * `take` joins the queue, and waits until all older keys are gone. If it fails, it leaves the queue.
   *
   * @returns the revision at which this key was seen to be first
   * @throws SessionExpiredError, CallError
   */
  async take(value: Uint8Array, signal?: AbortSignal): Promise<bigint> {
    const { ended } = this.#session
    const either = signal === undefined ? ended : AbortSignal.any([signal, ended])
    try {
      await this.#join(value, either)
      for (;;) {
        const revision = await this.#advance(either).catch(unlessPassing)
        if (revision !== undefined) return revision
        if (either.aborted) throw abortError(either)
      }
    } catch (error) {
      if (ended.aborted) throw new SessionExpiredError({ cause: ended.reason })
      // If this fails too, the key goes with the session.
      await this.leave().catch(() => undefined)
      throw error
    }
  }

  /** `write` changes the key's value, and tells whether the key was still there. @throws CallError */
  async write(value: Uint8Array, signal?: AbortSignal): Promise<boolean> {
    if (this.#created === 0n) return false
    const { client, lease } = this.#session
    const success = [{ request: { case: 'requestPut' as const, value: { key: this.key, value, lease } } }]
    const compare = [this.#createdAt(this.#created)]
    return (await client.call(KV.method.txn, { compare, success }, { signal })).succeeded
  }

  /** `leave` deletes the key. @throws CallError */
  async leave(signal?: AbortSignal): Promise<void> {
    await this.#session.client.call(KV.method.deleteRange, { key: this.key }, { signal, isRepeatable: true })
    this.#created = 0n
  }

  async #join(value: Uint8Array, signal: AbortSignal): Promise<void> {
    const { client, lease } = this.#session
    const { key } = this
    const { header, responses } = await client.call(
      KV.method.txn,
      {
        compare: [this.#createdAt(0n)],
        success: [{ request: { case: 'requestPut', value: { key, value, lease } } }],
        failure: [{ request: { case: 'requestRange', value: { key } } }],
      },
      { signal, isRepeatable: true },
    )
    const answer = responses[0]?.response
    const existing = answer?.case === 'responseRange' ? answer.value.kvs[0] : undefined
    this.#created = existing?.createRevision ?? header?.revision ?? 0n
    if (existing !== undefined && Buffer.compare(existing.value, value) !== 0) await this.write(value, signal)
  }

  /** `#advance` returns a revision if the key is first. Otherwise it waits until the one before it is deleted. */
  async #advance(signal: AbortSignal): Promise<bigint | undefined> {
    const { client } = this.#session
    const older = {
      ...queueRange(this.#name),
      ...oneByAge(RangeRequest_SortOrder.DESCEND),
      maxCreateRevision: this.#created - 1n,
    }
    const { succeeded, responses, header } = await client.call(
      KV.method.txn,
      {
        compare: [this.#createdAt(this.#created)],
        success: [{ request: { case: 'requestRange', value: older } }],
      },
      { signal, isRepeatable: true },
    )
    const answer = responses[0]?.response
    if (!succeeded || answer?.case !== 'responseRange') throw new SessionExpiredError()
    const [before] = answer.value.kvs
    const revision = header?.revision ?? 0n
    if (before === undefined) return revision
    const watcher = new Watcher(client, { key: before.key, startRevision: revision + 1n }, { signal })
    for await (const { events } of watcher)
      if (events.some(({ type }) => type === Event_EventType.DELETE)) break
    return undefined
  }

  #createdAt(revision: bigint) {
    const targetUnion = { case: 'createRevision' as const, value: revision }
    return { key: this.key, target: Compare_CompareTarget.CREATE, targetUnion }
  }
}

function oneByAge(sortOrder: RangeRequest_SortOrder) {
  return { sortTarget: RangeRequest_SortTarget.CREATE, sortOrder, limit: 1n }
}

/** A waiter looks again after a compaction or a slow answer. The session's end bounds that. */
function unlessPassing(error: unknown): undefined {
  const isLate = error instanceof CallError && error.code === CODE.deadlineExceeded
  if (isLate || isError(error, ERRORS.compacted)) return undefined
  throw error
}
