import type { Frozen } from '../mvcc/hosted.ts'
import type { Message } from '../raft/message.ts'
import type { Entry, HardState, MemberId, SnapshotMeta } from '../raft/types.ts'
import type { Contents, ContentsWriter } from './contents.ts'
import type { ExitReason } from './options.ts'
import type { PeerStatistics } from './service.ts'

/**
 * `Moment` holds the outside state, which the host sets before each input. The same moments and inputs lead to the same
 * effects.
 */
export interface Moment {
  /** Milliseconds of a clock that never goes back. */
  nowMs: number
  /** Milliseconds since 1970 by the wall clock, which may jump. */
  wallMs: number
  /** The log has no room: clients' writes are refused. */
  isFull: boolean
  /** The transport's statistics for the other members. */
  peers: readonly PeerStatistics[]
}

/** A `Save` must be made durable as a whole, after all earlier ones. */
export interface Save {
  hardState: HardState | undefined
  entries: readonly Entry[]
  /** Takes the place of the whole log. */
  snapshot: Incoming | undefined
  /** Raft's number for this write; 0 when nobody waits for it. */
  write: number
  /** The value that `Probe.saving` returned, for a checker. */
  seen: unknown
}

/** `Incoming` is a snapshot that another member has sent. */
export interface Incoming {
  meta: SnapshotMeta
  chunks: Uint8Array[]
  contents: Contents
  /** Reports the result to the sender. */
  answer: (accepted: boolean) => void
}

/** `Taking` is a snapshot of this member's own that is to be written. */
export interface Taking {
  meta: SnapshotMeta
  writer: ContentsWriter
  /** The size of the entries applied up to this snapshot. */
  bytesBefore: number
  /** The state of the v3 store that the snapshot names. */
  frozen?: Frozen | undefined
  /** The older snapshots name segments that are to be removed, so they go too. */
  replacesOlder?: boolean
}

/** `End` says why a member ends: by itself, or because it was asked to. */
export type End = { reason: ExitReason; message: string } | { reason: 'stopped' }

/**
 * `Effects` lists the work that a member wants done. The core adds to it; the host (`running.ts`) does the work in the
 * order of the fields and empties it. Nothing is called from within the core, so no caller can reach into a step that
 * is half done.
 */
export class Effects {
  /** To be sent; those with a snapshot are in `deliveries` too when there is one to be sent. */
  messages: readonly Message[] = NO_MESSAGES
  /** Messages that are not Raft's. */
  asks: Message[] = []
  /** Messages to be sent with the stored snapshot that they name. */
  deliveries: Message[] = []
  saves: Save[] = []
  /** A hard state that need not be durable. */
  remembered: HardState | undefined
  takings: Taking[] = []
  /** The members to connect to, and their peer URLs. */
  peers: ReadonlyMap<MemberId, readonly string[]> | undefined
  /** The log should check for free space again. */
  wantsRoom = false
  /** Lines for the operator's log. */
  lines: string[] = []
  /** Lines about trouble that the operator must mend. */
  warnings: string[] = []
  /** Answers to calls, in order. */
  answers: (() => void)[] = []
  end: End | undefined

  /** `answering` wraps a callback as an effect, so that it runs when the turn is over. */
  answering<T>(done: (value: T) => void): (value: T) => void {
    return value => void this.answers.push(() => done(value))
  }
}

/** `NO_MESSAGES` is a shared empty list, which saves an allocation. */
export const NO_MESSAGES: readonly Message[] = []
