import type { Raft } from '../raft/raft.ts'
import type { MemberId } from '../raft/types.ts'
import { Barriers } from './barriers.ts'
import { Changes } from './changes.ts'
import type { Counters } from './counters.ts'
import type { Effects, Moment } from './effects.ts'
import type { StateMachine } from './machine.ts'
import type { ExitReason, FullOptions } from './options.ts'
import { Proposer } from './proposer.ts'
import { Snapshots } from './snapshots.ts'
import { Stalls } from './stalls.ts'
import { StoreClock } from './store-clock.ts'
import { Transfers } from './transfers.ts'
import { Upkeep } from './upkeep.ts'
import { V3Core } from './v3/core.ts'

/** `Whole` holds the state of a `MemberCore` that its parts share. */
export interface Whole {
  readonly id: MemberId
  readonly raft: Raft
  readonly machine: StateMachine
  readonly moment: Moment
  readonly counters: Counters
  readonly effects: Effects
  readonly isStopping: boolean
  readonly isOver: boolean
  readonly isDiskDown: boolean
  /** Only the writes that can free room are taken: this member's disk is full, or those of too many followers. */
  readonly lacksRoom: boolean
  exit(reason: ExitReason, message: string): void
}

/** `Parts` holds what a `MemberCore` builds on Raft. */
export interface Parts {
  clock: StoreClock
  stalls: Stalls
  snapshots: Snapshots
  proposer: Proposer
  transfers: Transfers
  changes: Changes
  upkeep: Upkeep
  v3: V3Core
}

/**
 * `makeParts` makes the parts of a core and connects them.
 *
 * @param snapshotIndex of the snapshot that the member started from, or 0
 */
export function makeParts(
  whole: Whole,
  options: FullOptions,
  snapshotIndex: number,
  random: () => number,
  barriers: Barriers = new Barriers(),
): Parts {
  const { id, raft, machine, moment, counters, effects } = whole
  const { roster, store } = machine
  const electionMs = options.electionTicks * options.tickMs
  const log = (line: string): void => void effects.lines.push(line)
  const shared = { id, options, raft, machine, moment, counters, effects, roster, store, electionMs, log }
  const clock = new StoreClock(shared)
  const stalls = new Stalls(shared)
  const snapshots = new Snapshots(shared, snapshotIndex)
  const proposer = new Proposer({
    ...shared,
    clock,
    random,
    isEnded: kind => (kind === 'work' ? whole.isOver : whole.isStopping),
    wasApplied: (session, sequence) => machine.wasApplied(session, sequence),
  })
  const transfers = new Transfers({ ...shared, hangsAt: id => stalls.hangsAt(id) })
  const { strictReconfig: isStrict, learnersMax } = options
  const hasLeader = (): boolean => raft.leader !== ''
  const changes = new Changes({ ...shared, proposer, isStrict, learnersMax, hasLeader })
  const seekRoom = (): void => {
    effects.wantsRoom = true
  }
  machine.ownSession = proposer.session
  const v3 = new V3Core({ whole, options, proposer, barriers, random })
  const holdsV3 = (): boolean => machine.v3.isUsed
  const isChecked = (): boolean => v3.isChecked
  const upkeep = new Upkeep({
    ...shared,
    clock,
    stalls,
    proposer,
    transfers,
    changes,
    seekRoom,
    holdsV3,
    isChecked,
  })
  return { clock, stalls, snapshots, proposer, transfers, changes, upkeep, v3 }
}
