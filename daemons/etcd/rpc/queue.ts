import type { Call } from '#lib/grpc/call.ts'
import { CODE, Status } from '#lib/grpc/status.ts'
import { Failure } from '../member/service.ts'
import type {
  Key,
  KeyRange,
  LeaseId,
  PutResult,
  RangeRequest,
  RangeResult,
  TxnResult,
  WatchRequest,
} from '../mvcc/types.ts'
import type { Who } from '../users/types.ts'
import { withSender } from './access.ts'
import type { RpcContext } from './context.ts'
import { grant } from './lease.ts'
import { statusOf } from './method.ts'
import { below, deleteOf, putOf, rangeOf, txnOf } from './requests.ts'

/** A caller without a lease gets one of this length, which nobody renews. */
const SESSION_SECONDS = 60
const SESSION_EXPIRED = new Status(CODE.unknown, 'mutex: session is expired')

/** A `Candidate` asks for a lock or a leadership. */
export interface Candidate {
  name: Key
  lease: LeaseId
  value: Uint8Array
}

/** A `Place` is a candidate's key in the queue. */
export interface Place {
  key: Key
  lease: LeaseId
  createRevision: number
}

/**
 * `Queues` lines up the candidates of locks and elections. Each has a key below the name, and the oldest key wins.
 * Clients that do the same by themselves share these queues.
 */
export class Queues {
  readonly #context: RpcContext

  constructor(context: RpcContext) {
    this.#context = context
  }

  /** `enter` calls `done` when the candidate is first. A failure ends the call. */
  enter(call: Call, candidate: Candidate, done: (place: Place, revision: number) => void): void {
    const context = this.#context
    if (candidate.lease === 0n)
      grant(context, call, 0n, SESSION_SECONDS, ({ id }) =>
        this.enter(call, { ...candidate, lease: id }, done),
      )
    else withSender(context, call, who => this.#join(call, who, candidate, done))
  }

  #join(call: Call, who: Who, candidate: Candidate, done: (place: Place, revision: number) => void): void {
    const { name, lease, value } = candidate
    const key = `${name}/${lease.toString(16)}`
    // A key that exists is written too, so that an earlier call for it can no longer delete it (see `#leave`).
    const txn = txnOf([], [putOf(key, value, lease), rangeOf(key), oldestOf(name)], [])
    this.#context.v3.write(txn, who, result => {
      if (result instanceof Status || result instanceof Failure) return call.end(statusOf(result))
      const { revision, responses } = result as TxnResult
      const [, own, oldest] = responses as [PutResult, RangeResult, RangeResult]
      const place = { key, lease, createRevision: own.kvs[0]!.createRevision }
      const win = (at: number): void => done(place, at)
      const leave = (): void => this.#leave(who, key, revision)
      // A caller that held the lock before this call keeps it, even if it has hung up.
      const isNew = place.createRevision === revision
      if (oldest.kvs[0]?.key === key && !(call.isOver && isNew)) win(revision)
      else if (call.isOver) leave()
      else this.#wait(call, name, place, win, leave)
    })
  }

  /** `#wait` watches the next older key, so that a release wakes one waiter and not all. */
  #wait(call: Call, name: Key, place: Place, win: (revision: number) => void, leave: () => void): void {
    const { store } = this.#context.v3
    const older: RangeRequest = {
      ...oldestOf(name),
      sortOrder: 'descend',
      keysOnly: true,
      maxCreateRevision: place.createRevision - 1,
    }
    let stopWatch = (): void => {}
    const fail = (status: Status): void => {
      leave()
      call.end(status)
    }
    // The join is applied here, so no older key can appear any more, and a local read is enough.
    const check = (): void =>
      store.range(older, result => {
        if (call.isOver) return
        if (result instanceof Status) return fail(result)
        const [next] = result.kvs
        if (next === undefined) return this.#confirm(call, place, win, fail)
        const stream = store.openWatches({
          isFull: false,
          send({ type }) {
            if (type !== 'events' && type !== 'compacted') return
            stream.close()
            check()
          },
        })
        stopWatch = () => stream.close()
        stream.create({ ...watchFrom({ key: next.key, rangeEnd: '' }, result.revision + 1), noPut: true })
      })
    call.onCancel = () => {
      stopWatch()
      leave()
    }
    check()
  }

  /** `#confirm` checks that the candidate's own key has outlived the wait. */
  #confirm(call: Call, place: Place, win: (revision: number) => void, fail: (status: Status) => void): void {
    const { member, v3 } = this.#context
    member.readBarrier(failure => {
      if (call.isOver) return
      if (failure !== undefined) return fail(statusOf(failure))
      v3.store.range({ ...rangeOf(place.key), keysOnly: true }, result => {
        if (call.isOver) return
        if (result instanceof Status) fail(result)
        else if (result.kvs[0]?.createRevision === place.createRevision) win(result.revision)
        else call.end(SESSION_EXPIRED)
      })
    })
  }

  /**
   * `#leave` deletes the key of a call that was given up; if that fails, the key ends with its lease. The delete may be
   * applied late, when the client has called again and got the lock, so it takes the key only as this call wrote it.
   */
  #leave({ user }: Who, key: Key, modRevision: number): void {
    const { v3 } = this.#context
    const who = { user, authRevision: v3.users.authRevision }
    const isUnchanged = { key, rangeEnd: '', result: 'equal', target: 'mod', operand: modRevision } as const
    v3.write(txnOf([isUnchanged], [deleteOf(key)], []), who, () => {})
  }
}

/** `oldestOf` reads the key that holds the lock or leads the election. */
export function oldestOf(name: Key): RangeRequest {
  return { ...rangeOf(''), ...below(name), sortTarget: 'create', sortOrder: 'ascend', limit: 1 }
}

/** `watchFrom` makes a watch without options. */
export function watchFrom({ key, rangeEnd }: KeyRange, startRevision: number): WatchRequest {
  const off = { progressNotify: false, noPut: false, noDelete: false, prevKv: false }
  return { key, rangeEnd, watchId: 0n, startRevision, ...off }
}
