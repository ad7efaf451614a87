import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { Status } from '#lib/grpc/status.ts'
import type { Change, KvRequest, KvResult, LeaseId, WatchEvent } from '../../../../daemons/etcd/mvcc/types.ts'
import type { UserChange, Who } from '../../../../daemons/etcd/users/types.ts'
import { type Keys, type Keyspace, Transaction, within } from './keys.ts'
import { changeRights, type Need, NO_RIGHTS, needsOf, type Rights, refusalOf } from './rights.ts'

/** A `State` never changes, so that checkers can keep all of them. */
export interface State extends Keyspace {
  /** The members that have raised NOSPACE. */
  readonly alarms: ReadonlySet<string>
  readonly rights: Rights
}

export type Write = Change | UserChange

/** An `Outcome` is the answer to a request. `noted` is a success of which no revision is promised. */
export type Outcome = KvResult | { type: 'done'; revision: number } | { type: 'noted' } | Status

const NOTED = { type: 'noted' } as const

/** `Model` is the v3 store as the API describes it. It keeps a whole copy of the keys for each revision. */
export class Model {
  state: State = {
    revision: 1,
    compactRevision: -1,
    keys: new Map(),
    leases: new Map(),
    alarms: new Set(),
    rights: NO_RIGHTS,
  }
  readonly #past = new Map<number, { keys: Keys; events: WatchEvent[] }>([
    [1, { keys: new Map(), events: [] }],
  ])

  /** `eventsAt` lists the changes of a revision, also of a compacted one. */
  eventsAt(revision: number): readonly WatchEvent[] {
    return this.#past.get(revision)?.events ?? []
  }

  /** `read` answers a request that changes nothing, in any state that the model has had. */
  read(state: State, request: KvRequest, user: string): Outcome {
    const who = { user, authRevision: state.rights.revision }
    return refusalOf(state.rights, who, needsOf(request)) ?? this.#begin(state).run(request)
  }

  /** `apply` makes a change. `who` is undefined for a change that a member makes by itself. */
  apply(change: Write, who: Who | undefined): Outcome {
    const { state } = this
    const refusal = who === undefined ? undefined : refusalOf(state.rights, who, needsOfChange(change))
    if (refusal !== undefined) return refusal
    if (state.alarms.size > 0 && needsRoom(change)) return ERRORS.noSpace
    switch (change.type) {
      case 'compact':
        if (change.revision <= state.compactRevision) return ERRORS.compacted
        if (change.revision > state.revision) return ERRORS.futureRevision
        this.state = { ...state, compactRevision: change.revision }
        return NOTED
      case 'grant':
        if (state.leases.has(change.id)) return ERRORS.leaseExists
        return this.#done({ leases: new Map(state.leases).set(change.id, change.ttlSeconds) })
      case 'revoke':
        return this.#revoke(change.id)
      case 'checkpoint':
        return NOTED
      case 'alarm': {
        const others = [...state.alarms].filter(member => member !== change.member)
        this.state = { ...state, alarms: new Set(change.isRaised ? [...others, change.member] : others) }
        return NOTED
      }
      case 'users': {
        const rights = changeRights(state.rights, change)
        if (rights instanceof Status) return rights
        this.state = { ...state, rights }
        return NOTED
      }
      default: {
        const transaction = this.#begin(state)
        const result = transaction.run(change)
        this.#commit(transaction)
        return result
      }
    }
  }

  #revoke(id: LeaseId): Outcome {
    const { keys, leases } = this.state
    if (!leases.has(id)) return ERRORS.leaseNotFound
    const transaction = this.#begin(this.state)
    for (const { key, lease } of within(keys, { key: '', rangeEnd: '\0' }))
      if (lease === id) transaction.run({ type: 'delete', key, rangeEnd: '', prevKv: false })
    this.#commit(transaction)
    return this.#done({ leases: new Map([...leases].filter(([other]) => other !== id)) })
  }

  #begin(state: State): Transaction {
    return new Transaction(state, revision => this.#past.get(revision)!.keys)
  }

  #commit({ events, keys, revision }: Transaction): void {
    if (events.length === 0) return
    this.#past.set(revision, { keys, events })
    this.state = { ...this.state, revision, keys }
  }

  #done(changed: Partial<State>): Outcome {
    this.state = { ...this.state, ...changed }
    return { type: 'done', revision: this.state.revision }
  }
}

function needsRoom(change: Write | KvRequest): boolean {
  if (change.type === 'txn') return [...change.success, ...change.failure].some(needsRoom)
  return change.type === 'put' || change.type === 'grant'
}

/** `needsOfChange` leaves out the keys that are on a lease, because only root uses leases. */
function needsOfChange(change: Write): Need[] {
  if (change.type === 'put' || change.type === 'delete' || change.type === 'txn') return needsOf(change)
  return change.type === 'revoke' ? [] : ['root']
}
