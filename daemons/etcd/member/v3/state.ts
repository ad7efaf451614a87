import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { Status } from '#lib/grpc/status.ts'
import type { Frozen, HostedStore } from '../../mvcc/hosted.ts'
import type { AlarmType, Change, Result } from '../../mvcc/types.ts'
import { UserTable } from '../../users/table.ts'
import { THE_MEMBER, type UserChange, type UserResult, type Who } from '../../users/types.ts'
import { needsRoom, type V3Command } from './codec.ts'
import type { V3Part } from './part.ts'

export type V3Result = Result | UserResult | Status

/** A `V3Capture` is the state of one moment. Its `frozen` must be released. */
export interface V3Capture {
  part: V3Part
  /** Undefined while only the users have changed. */
  frozen: Frozen | undefined
}

/** `V3State` is the v3 half of the state machine: the store and the users. */
export class V3State {
  readonly store: HostedStore
  readonly users = new UserTable()
  /** An entry of v3 was applied. Until then, snapshots have nothing that older versions cannot read. */
  isUsed = false
  /** `onApplied` runs after the store has accepted a change. */
  onApplied: (change: Change) => void = () => {}
  /** `onUsersChanged` runs after the users' table has accepted the entry at `index`. */
  onUsersChanged: (change: UserChange, who: Who, index: number) => void = () => {}

  constructor(store: HostedStore) {
    this.store = store
  }

  /**
   * `apply` applies the entry at `index`. Alarms and permissions are checked here, so that all members decide alike.
   *
   * @param isAwaited a caller in this process waits for the result
   */
  apply({ change, who }: V3Command, index: number, isAwaited: boolean): V3Result {
    this.isUsed = true
    if (change.type === 'users') return this.#applyToUsers(change, who, index)
    const refusal =
      this.users.permit(change, who, this.store) ?? this.#refuseByAlarm(change, who.authRevision)
    if (refusal !== undefined) return refusal
    const result = this.store.apply(change, isAwaited)
    if (!(result instanceof Status)) this.onApplied(change)
    return result
  }

  hasAlarm(type: AlarmType): boolean {
    return this.store.alarms.some(({ alarm }) => alarm === type)
  }

  /** `forgetAlarms` is for a state that founds a new cluster, because each alarm is about a member of the old one. */
  forgetAlarms(): void {
    for (const alarm of this.store.alarms) this.store.apply({ type: 'alarm', isRaised: false, ...alarm })
  }

  /** `capture` returns undefined while v3 is unused. */
  capture(): V3Capture | undefined {
    if (!this.isUsed) return undefined
    const frozen = this.store.isPristine ? undefined : this.store.freeze()
    return { part: { users: this.users.save(), manifest: frozen?.manifest }, frozen }
  }

  /**
   * `restore` takes over the v3 part of a snapshot.
   *
   * @param imported the store that came with it from another member; at a start, the store has opened the manifest
   */
  restore(part: V3Part | undefined, imported: Frozen | undefined): void {
    this.isUsed = part !== undefined
    this.users.restore(part?.users)
    if (imported !== undefined) this.store.install(imported)
  }

  #applyToUsers(change: UserChange, who: Who, index: number): UserResult | Status {
    const result = this.users.apply(change, who, index)
    if (!(result instanceof Status)) this.onUsersChanged(change, who, index)
    return result
  }

  #refuseByAlarm(change: Change, authRevision: number): Status | undefined {
    if (this.store.alarms.length === 0 || change.type === 'alarm') return undefined
    // The leader counts on its own entries, and stops proposing them once it has applied the alarm.
    if (authRevision === THE_MEMBER.authRevision) return undefined
    if (this.hasAlarm('corrupt')) return ERRORS.corrupt
    return needsRoom(change) ? ERRORS.noSpace : undefined
  }
}
