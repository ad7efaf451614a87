import type { MembershipChange } from '../raft/membership.ts'
import type { Configuration, Entry, MemberId } from '../raft/types.ts'
import { type Command, clockOfCommand, decodeCommand } from '../store/codec.ts'
import type { StoreError } from '../store/errors.ts'
import type { Event } from '../store/event.ts'
import type { Operation } from '../store/operation.ts'
import { Store } from '../store/store.ts'
import { decodeContext } from './change.ts'
import { type Contents, ContentsWriter } from './contents.ts'
import { isRecord, leavingRecord, peersRecord, Roster, removalRecords, stayingRecord } from './roster.ts'
import { Sessions } from './sessions.ts'

/** `TakeUp` applies a membership change to the Raft core, and returns the reason if it is refused. */
export type TakeUp = (change: MembershipChange) => string | undefined

/** `Applied` names an entry's command and its result. One object is reused, so read it before the next entry. */
export interface Applied {
  /** 0 when nobody waits, or when it was applied before. */
  session: number
  sequence: number
  result: Event | StoreError | undefined
  /** The reason why a membership change had no effect. */
  refusal: string | undefined
  /** It was the leader's sync. */
  isSync: boolean
  /** The member that the entry removed, or ''. */
  removed: MemberId | ''
}

/**
 * `StateMachine` holds the state built from the log: store, sessions and roster. It is pure, so the same entries lead
 * to the same state on every member.
 */
export class StateMachine {
  readonly store = new Store()
  readonly roster = new Roster()
  /** The records of the cluster have changed since the last `refreshRoster`. */
  rosterChanged = true
  /** The term and the time of the last entry that had a time; 0 if there was none since the snapshot. */
  readonly timed = { term: 0, ms: 0 }
  #sessions = new Sessions()
  readonly #applied: Applied = {
    session: 0,
    sequence: 0,
    result: undefined,
    refusal: undefined,
    isSync: false,
    removed: '',
  }

  /** @throws UserError for a command of a version that is not known here */
  apply(entry: Entry): Applied {
    const applied = this.#applied
    const command = decodeCommand(entry.data)
    const { session, sequence, operation } = command
    const clockMs = clockOfCommand(command)
    if (clockMs !== 0) {
      this.timed.term = entry.term
      this.timed.ms = clockMs
    }
    applied.session = 0
    applied.sequence = sequence
    applied.result = undefined
    applied.refusal = undefined
    applied.isSync = operation.type === 'sync'
    applied.removed = ''
    if (session !== 0 && !this.#sessions.count(session, sequence, entry.index)) return applied
    applied.session = session
    applied.result = this.#change(command)
    return applied
  }

  /**
   * `applyChange` applies a membership change. Its refusals are the same on every member.
   *
   * @throws UserError for a change of a version that is not known here
   */
  applyChange(entry: Entry, change: MembershipChange, takeUp: TakeUp): Applied {
    const applied = this.#applied
    const { session, sequence, peerUrls } = decodeContext(change.context)
    const { member, kind } = change
    applied.session = 0
    applied.sequence = sequence
    applied.result = undefined
    applied.refusal = undefined
    applied.isSync = false
    applied.removed = ''
    if (session !== 0 && !this.#sessions.count(session, sequence, entry.index)) return applied
    applied.session = session
    this.rosterChanged = true
    if (this.#wasRemoved(member)) {
      applied.refusal = `member ${member} was removed before`
      return applied
    }
    applied.refusal = takeUp(change)
    if (applied.refusal !== undefined) return applied
    if (kind === 'remove') {
      for (const record of removalRecords(member)) this.store.apply(record)
      applied.removed = member
    } else if (kind === 'demote') {
      this.store.apply(leavingRecord(member))
    } else if (kind === 'promote') {
      this.store.apply(stayingRecord(member))
    } else {
      this.store.apply(peersRecord(member, peerUrls, true))
    }
    return applied
  }

  /** `wasApplied` tells whether a command was applied. */
  wasApplied(session: number, sequence: number): boolean {
    return this.#sessions.has(session, sequence)
  }

  /** `refreshRoster` rereads the records if they have changed, and returns whether they had. */
  refreshRoster(configuration: Configuration): boolean {
    if (!this.rosterChanged) return false
    this.rosterChanged = false
    this.roster.read(this.store, configuration)
    return true
  }

  /** The state of this moment, in chunks. */
  save(): ContentsWriter {
    return new ContentsWriter(this.#sessions, this.store)
  }

  /** Takes over another state. */
  restore({ sessions, store }: Contents): void {
    this.#sessions = sessions
    this.store.restore(store)
    this.timed.term = 0
    this.timed.ms = 0
    this.rosterChanged = true
  }

  #wasRemoved(id: MemberId): boolean {
    return this.store.state.tree.find(`/0/removed_members/${id}`) !== undefined
  }

  /** `#change` passes a command to the store that it names. */
  #change({ store, operation }: Command): Event | StoreError | undefined {
    switch (store) {
      case 'v2':
        return this.#changeKeys(operation)
    }
  }

  #changeKeys(operation: Operation): Event | StoreError | undefined {
    if (operation.type === 'sync') {
      this.store.apply(operation)
      return undefined
    }
    if (isRecord(operation.path)) this.rosterChanged = true
    return this.store.apply(operation)
  }
}
