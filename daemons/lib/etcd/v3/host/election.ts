import { ERRORS } from '../errors.ts'
import { isError } from '../failure.ts'
import type { ResponseHeader } from '../generated/header_pb.js'
import { Event_EventType, type KeyValue } from '../generated/mvcc_pb.js'
import { type Bytes, bytesOf } from '../keys.ts'
import type { V3Client } from './client.ts'
import type { Session } from './lease.ts'
import { firstOf, Place, queueRange } from './queue.ts'
import { Watcher } from './watch.ts'

/** An `Election` makes one session at a time the leader, which publishes a value. It ends when `session.ended` aborts. */
export class Election {
  readonly #place: Place
  #isElected = false

  constructor(session: Session, name: Bytes) {
    this.#place = new Place(session, name)
  }

  /** `key` exists while the session leads or campaigns. */
  get key(): Uint8Array {
    return this.#place.key
  }

  /** `campaign` waits until this session leads. @throws SessionExpiredError, CallError */
  async campaign(value: Bytes, signal?: AbortSignal): Promise<void> {
    await this.#place.take(bytesOf(value), signal)
    this.#isElected = true
  }

  /** `proclaim` publishes another value. @throws Error when this session does not lead */
  async proclaim(value: Bytes, signal?: AbortSignal): Promise<void> {
    if (!this.#isElected || !(await this.#place.write(bytesOf(value), signal)))
      throw new Error('election: not leader')
  }

  /** `resign` lets the next one lead. @throws CallError */
  async resign(signal?: AbortSignal): Promise<void> {
    this.#isElected = false
    await this.#place.leave(signal)
  }
}

/** `observe` yields the leader's key and value, and again at each change of either. @throws CallError */
export async function* observe(
  client: V3Client,
  name: Bytes,
  signal?: AbortSignal,
): AsyncGenerator<{ header: ResponseHeader; kv: KeyValue }> {
  let seen = 0n
  for (;;) {
    const { first, header } = await firstOf(client, name, signal)
    if (first !== undefined && first.modRevision !== seen) yield { header, kv: first }
    seen = first?.modRevision ?? 0n
    const range = first === undefined ? queueRange(name) : { key: first.key }
    try {
      for await (const { events } of new Watcher(
        client,
        { ...range, startRevision: header.revision + 1n },
        { signal },
      )) {
        if (first === undefined && events.length > 0) break
        const end = events.findIndex(({ type }) => type === Event_EventType.DELETE)
        for (const { kv } of end < 0 ? events : events.slice(0, end)) {
          seen = kv!.modRevision
          yield { header: { ...header, revision: seen }, kv: kv! }
        }
        if (end >= 0) break
      }
    } catch (error) {
      if (!isError(error, ERRORS.compacted)) throw error
    }
  }
}
