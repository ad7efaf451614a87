import type { Message } from '../raft/message.ts'
import type { MemberId, SnapshotMeta } from '../raft/types.ts'
import type { Answer } from './env.ts'
import type { PeerStatistics } from './service.ts'

/**
 * `Network` carries a member's messages to the others. The server implements it with connections (`peer/`), the
 * simulator with its own network. No call blocks or fails, but messages may be lost.
 */
export interface Network {
  /**
   * `send` sends to `message.to`, in order within one connection. All messages of a turn leave together at its end.
   * Entries and their bytes are shared and do not change.
   */
  send(message: Message): void
  /**
   * `sendSnapshot` sends a snapshot message and its data. It pulls each chunk after the previous one was taken; all
   * chunks show the same point in time. `done` reports once whether everything was delivered.
   */
  sendSnapshot(message: Message, chunks: Iterator<Uint8Array>, done: (delivered: boolean) => void): void
  /** `streamSnapshot` is `sendSnapshot` for a snapshot that is read from the disk as the receiver takes it. */
  streamSnapshot?(message: Message, source: SnapshotSource, done: (delivered: boolean) => void): void
  /** `setPeers` replaces the list of peers and their URLs, and closes connections to any others. */
  setPeers(peers: ReadonlyMap<MemberId, readonly string[]>): void
  statistics(): readonly PeerStatistics[]
}

/** A `SnapshotSource` has the chunks of a snapshot: first those in memory, then those on the disk. It must be closed. */
export interface SnapshotSource {
  readonly head: Iterable<Uint8Array>
  /** `next` answers with undefined after the last chunk. One call at a time. */
  next(done: Answer<Uint8Array | undefined>): void
  close(): void
}

/** `NetworkEvents` notifies the member. Each event comes from the event loop, never from within a call. */
export interface NetworkEvents {
  /** A message for this member of this cluster. */
  received(message: Message): void
  /** Messages to member `id` are being lost. This is called once per lost connection, and while there is none. */
  unreachable(id: MemberId): void
  /**
   * A snapshot starts to arrive; `message.snapshot` has no data. The receiver takes each chunk, then exactly one of
   * `done` (all of it arrived, checked by length and checksum) or `failed`. Undefined: it is not wanted now.
   */
  snapshotOffered(message: Message, meta: SnapshotMeta): SnapshotSink | undefined
  /** A peer says that this member was removed from the cluster. */
  removed(): void
}

/** Takes the chunks of a snapshot that arrives. */
export interface SnapshotSink {
  chunk(data: Uint8Array): void
  /** `mustWait` tells whether the network should stop reading until `whenDrained` calls back. */
  mustWait?(): boolean
  /** `isWanted` is false if the snapshot cannot be stored. The network then gives up, and calls `failed`. */
  whenDrained?(done: (isWanted: boolean) => void): void
  /** `answer` reports to the sender, once the snapshot is durable or refused. */
  done(answer: (accepted: boolean) => void): void
  failed(): void
}
