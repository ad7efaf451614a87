/**
 * The types of the replicated log, shared by the core, the log on disk and the store.
 *
 * Terms and indexes are safe integers; 0 means "before the first". Bytes are never copied and never changed: passing a
 * `Uint8Array` transfers its ownership.
 */

/** A member's 64 bits as lower-case hex without padding. Never empty: '' where one may be missing means nobody. */
export type MemberId = string

/** One entry of the log. The data of a `config` entry is a change of members (`membership.ts`). */
export interface Entry {
  term: number
  index: number
  type: 'normal' | 'config'
  data: Uint8Array
}

/** `HardState` must survive a crash, along with the entries (paper, figure 2: persistent state). */
export interface HardState {
  term: number
  /** The candidate that this member voted for in this term. */
  vote: MemberId | ''
  /** Saved for a faster start only; it may be older than what was committed. */
  commit: number
}

/** `Configuration` lists the members. Learners receive the log and do not vote. No id is in both lists. */
export interface Configuration {
  voters: MemberId[]
  learners: MemberId[]
}

/** `SnapshotMeta` gives a snapshot's position in the log: it replaces everything up to and including `index`. */
export interface SnapshotMeta {
  term: number
  index: number
  configuration: Configuration
}

export interface Snapshot {
  meta: SnapshotMeta
  /** In memory; the host may leave it empty and stream the state beside. */
  data: Uint8Array
}
