import type { HostedStore } from '../mvcc/hosted.ts'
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
import { decodeV3Command, isV3 } from './v3/codec.ts'
import type { V3Part } from './v3/part.ts'
import { type V3Result, V3State } from './v3/state.ts'
import { memoryStore } from './v3/stores.ts'

/** `TakeUp` applies a membership change to the Raft core, and returns the reason if it is refused. */
export type TakeUp = (change: MembershipChange) => string | undefined

/** `Applied` names an entry's command and its result. One object is reused, so read it before the next entry. */
export interface Applied {
  /** 0 when nobody waits, or when it was applied before. */
  session: number
  sequence: number
  result: Event | StoreError | undefined
  /** An entry of v3 has its result here instead. */
  v3Result?: V3Result | undefined
  /** The reason why a membership change had no effect. */
  refusal: string | undefined
  /** It was the leader's sync. */
  isSync: boolean
  /** The member that the entry removed, or ''. */
  removed: MemberId | ''
}

/**
 * `StateMachine` holds the state built from the log: both stores, users, sessions and roster. The same entries
 * lead to the same state on every member.
 */
export class StateMachine {
  readonly store = new Store()
  readonly roster = new Roster()
  readonly v3: V3State
  /** The session of this process. The v3 store spares the reads for results that nobody here waits for. */
  ownSession = 0
  /** The records of the cluster have changed since the last `refreshRoster`. */
  rosterChanged = true
  /** The term and the time of the last entry that had a time; 0 if there was none since the snapshot. */
  readonly timed = { term: 0, ms: 0 }
  #sessions = new Sessions()
  readonly #applied: Applied = {
    session: 0,
    sequence: 0,
    result: undefined,
    v3Result: undefined,
    refusal: undefined,
    isSync: false,
    removed: '',
  }

  constructor(v3Store: HostedStore = memoryStore()) {
    this.v3 = new V3State(v3Store)
  }

  /** @throws UserError for a command of a version that is not known here */
  apply(entry: Entry): Applied {
    if (isV3(entry.data)) return this.#applyV3(entry)
    const command = decodeCommand(entry.data)
    const { session, sequence, operation } = command
    const clockMs = clockOfCommand(command)
    if (clockMs !== 0) {
      this.timed.term = entry.term
      this.timed.ms = clockMs
    }
    const applied = this.#begin(sequence)
    applied.isSync = operation.type === 'sync'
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
    const { session, sequence, peerUrls } = decodeContext(change.context)
    const { member, kind } = change
    const applied = this.#begin(sequence)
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

  /** Only one copy of the v2 store can be under way, for a snapshot or for a backup. */
  get isSaving(): boolean {
    return this.store.state.tree.saver !== undefined
  }

  /** The state of this moment, in chunks. `v3` must have been captured at the same moment. */
  save(v3?: V3Part): ContentsWriter {
    if (this.v3.isUsed && v3 === undefined) throw new Error('a snapshot would leave out the data of v3')
    return new ContentsWriter(this.#sessions, this.store, v3)
  }

  /** Takes over another state. */
  restore({ sessions, store, v3, imported }: Contents): void {
    this.#sessions = sessions
    this.store.restore(store)
    this.v3.restore(v3, imported)
    this.timed.term = 0
    this.timed.ms = 0
    this.rosterChanged = true
  }

  #begin(sequence: number): Applied {
    const applied = this.#applied
    applied.session = 0
    applied.sequence = sequence
    applied.result = undefined
    applied.v3Result = undefined
    applied.refusal = undefined
    applied.isSync = false
    applied.removed = ''
    return applied
  }

  #applyV3({ data, index }: Entry): Applied {
    const command = decodeV3Command(data)
    const { session, sequence } = command
    const applied = this.#begin(sequence)
    const isRepeated = session !== 0 && !this.#sessions.count(session, sequence, index)
    if (isRepeated) return applied
    applied.session = session
    applied.v3Result = this.v3.apply(command, index, session === this.ownSession)
    return applied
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
