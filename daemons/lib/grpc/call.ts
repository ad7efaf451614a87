import type { Peer } from '../http/request.ts'
import type { Status } from './status.ts'

/**
 * A `Call` is one gRPC call as a service sees it. HTTP/2 provides one for each stream, and etcd's JSON gateway one for
 * each request. Messages are protobuf bytes without gRPC's prefix. After the call is over, every method does nothing.
 */
export interface Call {
  /** Such as `/etcdserverpb.KV/Range`. */
  readonly path: string
  readonly peer: Peer | undefined
  /** The call was ended or cancelled. */
  readonly isOver: boolean
  /** The client reads too slowly. `send` still takes messages, but the service should wait for `onDrain`. */
  readonly isFull: boolean
  /** `metadata` returns the first value of a header, by its name in lower case. */
  metadata(name: string): string | undefined
  /**
   * `send` sends one message, made of `bytes` followed by `shared`. Neither may change afterwards. `shared` lets many
   * calls send the same bytes, which are then held once.
   */
  send(bytes: Uint8Array, shared?: Uint8Array): void
  /** `reply` sends one message and ends the call with OK. */
  reply(bytes: Uint8Array): void
  /** `end` ends the call after the messages that wait, with OK if there is no status. */
  end(status?: Status): void
  /** `pause` stops the client's messages until `resume`, so that a service can bound its work for one stream. */
  pause(): void
  /** `resume` may deliver the messages that wait before it returns. */
  resume(): void
  /** `onCancel` runs once if the call ends without `end` or `reply`: by a reset, a deadline, a lost connection or a lack of memory. */
  onCancel: (() => void) | undefined
  /** `onDrain` runs when `isFull` has turned false. */
  onDrain: (() => void) | undefined
}

/** A `Receiver` takes the messages of a client's stream. */
export interface Receiver {
  /** `bytes` may be a view of a larger buffer, so copy what is kept for long. */
  message(bytes: Uint8Array): void
  /** The client will send no more messages. It may still read. */
  ended(): void
}

/**
 * A `Method` takes one request, which it answers by one message or by many, or it takes a stream of requests. The
 * request may be a view of a larger buffer. A method that throws ends its call with INTERNAL, or with the thrown `Status`.
 */
export type Method =
  | { takes: 'one'; run(request: Uint8Array, call: Call): void }
  | { takes: 'stream'; open(call: Call): Receiver }

/** `Methods` maps paths to their methods. */
export type Methods = ReadonlyMap<string, Method>
