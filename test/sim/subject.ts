import type { Disk, Env } from '../../daemons/etcd/member/env.ts'
import type { Cluster } from './cluster.ts'
import type { RunOptions } from './options.ts'
import type { V3Options } from './v3/options.ts'
import type { FaultCounts } from './world/faults.ts'
import type { Random } from './world/random.ts'
import type { Schedule } from './world/schedule.ts'

/** `Identity` holds a member's start parameters. The member reads everything else from its disk. */
export interface Identity {
  /** Lower-case hex, as everywhere. */
  id: string
  /** The folder that is its own; made, and its name durable. */
  folder: string
  /** `founders` lists the founding members, including this one. It is empty for a member that waits to be added. */
  founders: readonly string[]
  /** `peers` gives a member that waits to be added the other members of that moment. */
  peers: readonly string[]
}

/** `Surroundings` connects a member to the simulator, in addition to its `Env`. */
export interface Surroundings {
  /** Sends to another member, perhaps in vain. Never calls back. */
  send(to: string, bytes: Uint8Array): void
  /** The process ends itself: a failed sync, a log that cannot be read, its removal from the cluster. Returns. */
  exit(reason: ExitReason, message: string): void
  /** Called for each entry as it is applied, with the state that it has led to. */
  applied(index: number, stateHash: () => number): void
  /** The wall clock of another member, or undefined while it does not answer. */
  clockOf(id: string): number | undefined
}

/**
 * Why a process ended itself. `corrupt` is never tried again on the same disk: the member is replaced. `removed` is for
 * ever. After `disk` it is started again.
 */
export type ExitReason = 'disk' | 'corrupt' | 'removed'

/** `Inspection` exposes a member's state to checkers. It must be cheap, since they read it after every event. */
export interface Inspection {
  readonly term: number
  /** The term that it will find again after a crash; it may lag behind. */
  readonly durableTerm: number
  readonly vote: string
  readonly leading: boolean
  /** The leader of this term as far as known, or ''. */
  readonly leader: string
  readonly commit: number
  readonly applied: number
  /** These are the index and term of the entry just before the first one in the log. */
  readonly snapshotIndex: number
  readonly snapshotTerm: number
  readonly lastIndex: number
  /** Up to here the member would promise to others that its log is durable. */
  readonly durableIndex: number
  /** `configuredAt` is the index of the configuration, where a snapshot puts it ahead of `applied`. */
  readonly configuredAt?: number
  /** `voters` lists the voters in the configuration that this member has applied. */
  readonly voters: readonly string[]
  readonly learners: readonly string[]
  /** Term of an entry from the snapshot's to the last. */
  termAt(index: number): number
  /** A number made of all that is in the entry; only for entries behind the snapshot. */
  hashAt(index: number): number
}

/** `Request` is a client's request to a member. */
export type Request =
  | { kind: 'get'; key: string }
  | { kind: 'list'; key: string }
  | { kind: 'set'; key: string; value: string }
  | { kind: 'create'; key: string; value: string }
  | { kind: 'update'; key: string; value: string }
  | { kind: 'cas'; key: string; value: string; prevValue: string; prevIndex: number }
  | { kind: 'cad'; key: string; prevValue: string; prevIndex: number }
  | { kind: 'delete'; key: string }
  | { kind: 'append'; key: string; value: string }
  | { kind: 'member-add'; id: string; learner: boolean }
  | { kind: 'member-promote'; id: string }
  | { kind: 'member-remove'; id: string }
  | { kind: 'transfer'; to: string }
  | { kind: 'compact' }

/**
 * `Reply` is the answer to a client. `failed` means that nothing has happened and nothing will; `unknown` that it may
 * still happen. `error` is the number of a v2 error.
 */
export type Reply =
  | { kind: 'node'; node: FileNode; previous: FileNode | undefined }
  | { kind: 'entry'; entry: { index: number; value: string } }
  | { kind: 'listing'; entries: readonly { index: number; value: string }[] }
  | { kind: 'error'; error: number }
  | { kind: 'done' }
  | { kind: 'failed' }
  | { kind: 'unknown' }

/**
 * `FileNode` is a file of the v2 store: value, modifiedIndex and createdIndex. A deleted file has the deletion's index.
 */
export interface FileNode {
  value: string
  index: number
  created: number
}

/** A running member. It ends when its process does: nothing of it is called any more. */
export interface Member {
  receive(from: string, bytes: Uint8Array): void
  /** Answers once, later, or never. */
  request(request: Request, done: (reply: Reply) => void): void
  /** Undefined until it has read its disk. The same object may be given again with other contents. */
  inspect(): Inspection | undefined
}

/** `Subject` is the implementation under test. It creates members. */
export interface Subject {
  readonly name: string
  /**
   * `detectsFlips` says whether it refuses to start when a bit of what it has saved is wrong. Without that none is
   * flipped.
   */
  readonly detectsFlips: boolean
  /** `kindOf` classifies a message, so that the nemesis can drop one kind. */
  kindOf(bytes: Uint8Array): string
  /** Starts a member, also on a disk that has been used. Nothing is called back before it returns. */
  start(env: Env & { readonly disk: Disk }, identity: Identity, around: Surroundings): Member
  /** `startTraffic` starts the subject's own clients, which work beside those of `workload.ts`. */
  startTraffic?(parts: TrafficParts): Traffic
}

/** `TrafficParts` holds the dependencies of a `Traffic`. */
export interface TrafficParts {
  schedule: Schedule
  random: Random
  cluster: Cluster
  options: RunOptions
  /** It is there in a verbose run. */
  log: ((line: () => string) => void) | undefined
}

/** `Traffic` is a subject's own clients. They throw a `Violation` from the event in which they see one. */
export interface Traffic {
  /** `paths` counts the rare cases that the run has reached. */
  readonly paths: FaultCounts<string>
  /** The names of the clients that have not ended. */
  readonly unfinished: readonly string[]
  /** `heal` ends the faults that the traffic makes itself. */
  heal(): void
  /** `stop` comes after all faults have ended. The clients make their last checks, and end. */
  stop(): void
}

/** `SubjectOptions` configures the subject for one run. */
export interface SubjectOptions {
  preVote: boolean
  checkQuorum: boolean
  /** `electionTicks` counts ticks of 100 ms. It is small, so that elections collide. */
  electionTicks: number
  /** Entries between two snapshots. */
  snapshotEntries: number
  /** Entries that stay behind a snapshot for slow followers. */
  keptEntries: number
  /** Small, so that files end often. */
  segmentBytes: number
  /** These limits are small, so that flow control takes effect. */
  appendBytesMax: number
  inflightMessagesMax: number
  v3: V3Options
}

/** Makes the subject of one run. */
export type SubjectMaker = (options: SubjectOptions) => Subject
