import type { Change, Lease, LeaseId } from '../../mvcc/types.ts'
import type { StoreView } from '../../mvcc/view.ts'
import type { Raft } from '../../raft/raft.ts'
import { Due, ExpiryQueue } from '../../store/expiry.ts'
import type { Moment } from '../effects.ts'
import type { LeaseCounts } from '../service-v3.ts'
import { decodeV3Command, isGrant } from './codec.ts'
import type { Reign } from './reign.ts'

/** The leader looks for expired leases this often, and revokes at most so many each time. */
const EXPIRY_MS = 500
const EXPIRIES_MAX = 500
/** The most leases in one checkpoint entry. */
const CHECKPOINT_LEASES_MAX = 1000

export interface LeasesNeeds {
  raft: Pick<Raft, 'unapplied' | 'appliedIndex' | 'lastIndex'>
  moment: Moment
  store: Pick<StoreView, 'lease' | 'leases'>
  reign: Reign
  electionMs: number
  checkpointMs: number
}

class Deadline extends Due {
  readonly id: LeaseId

  constructor(id: LeaseId, atMs: number) {
    super('', atMs, 0)
    this.id = id
  }
}

/**
 * `Leases` times the leases on the leader (docs/protocols/etcd.md, "Leases of v3"). The deadlines are not replicated: a
 * new leader restarts the countdown, from the TTL or the last checkpoint, so a lease may end late but never early.
 */
export class Leases {
  readonly counts: LeaseCounts = { granted: 0, revoked: 0, renewed: 0, expired: 0 }
  readonly #needs: LeasesNeeds
  /** The term for which the deadlines hold; 0 while this member does not lead. */
  #term = 0
  /** A lease whose revocation is in the log has no deadline. */
  readonly #deadlines = new Map<LeaseId, Deadline>()
  #queue = new ExpiryQueue()
  /** Leases whose newest checkpoint in the log, applied or not, holds a remaining time. */
  readonly #checkpointed = new Set<LeaseId>()
  /** The index of the last entry that clears checkpoints. */
  #clearedIndex = 0
  #expiredMs = 0
  #checkpointedMs = 0

  constructor(needs: LeasesNeeds) {
    this.#needs = needs
  }

  /** Leases count by the monotonic clock, because the wall clock may jump. */
  get #nowMs(): number {
    return this.#needs.moment.nowMs
  }

  /** `applied` runs after the store has accepted a change. */
  applied(change: Change): void {
    if (change.type === 'grant') {
      this.counts.granted += 1
      if (this.#term !== 0) this.#start(change.id, change.ttlSeconds * 1000)
    } else if (change.type === 'revoke') {
      this.counts.revoked += 1
      this.#stop(change.id)
      this.#checkpointed.delete(change.id)
    }
  }

  /** `follow` starts or drops the deadlines when this member has begun or ceased to lead. It returns whether it leads. */
  follow(): boolean {
    const { reign, store, electionMs } = this.#needs
    const { term } = reign
    if (term === this.#term) return term !== 0
    this.#term = term
    this.#deadlines.clear()
    this.#checkpointed.clear()
    this.#clearedIndex = 0
    this.#queue = new ExpiryQueue()
    if (term === 0) return false
    this.#checkpointedMs = this.#nowMs
    for (const lease of store.leases()) {
      // The clients get an election timeout to find the new leader.
      this.#start(lease.id, secondsOf(lease) * 1000 + electionMs)
      if (lease.remainingSeconds > 0) this.#checkpointed.add(lease.id)
    }
    return true
  }

  tick(): void {
    if (!this.follow()) return
    const { nowMs } = this.#needs.moment
    if (nowMs - this.#expiredMs >= EXPIRY_MS) {
      this.#expiredMs = nowMs
      this.#expire()
    }
    if (this.#nowMs - this.#checkpointedMs >= this.#needs.checkpointMs) this.#checkpoint()
  }

  /** `renew` replies with the TTL of each lease, or 0 for one that is gone. */
  renew(ids: readonly LeaseId[], reply: (ttls: bigint[]) => void): void {
    const { reign, store } = this.#needs
    // A renewal that came in time counts, however long the barrier takes.
    if (this.follow()) for (const id of ids) this.#extend(id)
    reign.confirm(() => {
      this.follow()
      const expired = ids.filter(id => store.lease(id) !== undefined && !this.#extend(id))
      if (!this.#revokeAll(expired) || !this.#clearCheckpoints(ids)) return
      this.counts.renewed += ids.filter(id => this.#deadlines.has(id)).length
      const answer = (): void => reply(ids.map(id => BigInt(store.lease(id)?.ttlSeconds ?? 0)))
      // The next leader must agree with the answer: it would revive an expired lease, and count from a checkpoint.
      const isSettled = expired.length === 0 && !this.#isClearing
      if (isSettled) answer()
      else reign.whenLogApplied(answer)
    })
  }

  /** `timeToLive` replies with the whole seconds that each lease has left, or -1 for one that is gone. */
  timeToLive(ids: readonly LeaseId[], reply: (seconds: bigint[]) => void): void {
    const { reign, store } = this.#needs
    reign.confirm(() => {
      this.follow()
      reply(ids.map(id => BigInt(store.lease(id) === undefined ? -1 : Math.floor(this.#leftMs(id) / 1000))))
    })
  }

  /** `ids` lists all leases, soonest expiry first. A follower knows only their TTLs and checkpoints. */
  ids(): LeaseId[] {
    const leftMs = (lease: Lease): number => (this.#term === 0 ? secondsOf(lease) : this.#leftMs(lease.id))
    const leases = Array.from(this.#needs.store.leases(), lease => ({ id: lease.id, leftMs: leftMs(lease) }))
    return leases.sort((a, b) => a.leftMs - b.leftMs).map(({ id }) => id)
  }

  #leftMs(id: LeaseId): number {
    const deadline = this.#deadlines.get(id)
    return deadline === undefined ? 0 : Math.max(0, deadline.atMs - this.#nowMs)
  }

  #start(id: LeaseId, forMs: number): void {
    const deadline = new Deadline(id, this.#nowMs + forMs)
    this.#stop(id)
    this.#deadlines.set(id, deadline)
    this.#queue.add(deadline)
  }

  #stop(id: LeaseId): void {
    this.#queue.remove(this.#deadlines.get(id))
    this.#deadlines.delete(id)
  }

  /** `#extend` gives a lease its full TTL again, and returns false if it is unknown or has expired. */
  #extend(id: LeaseId): boolean {
    const lease = this.#needs.store.lease(id)
    if (lease === undefined || this.#leftMs(id) === 0) return false
    this.#start(id, lease.ttlSeconds * 1000)
    return true
  }

  #expire(): void {
    const due: Deadline[] = []
    while (due.length < EXPIRIES_MAX) {
      const first = this.#queue.first() as Deadline | undefined
      if (first === undefined || first.atMs > this.#nowMs) break
      this.#queue.remove(first)
      due.push(first)
    }
    // A deadline stays queued until its revocation is in the log.
    for (const deadline of due) this.#queue.add(deadline)
    this.#revokeAll(due.map(({ id }) => id))
  }

  /** `#revokeAll` returns whether the log has the revocations of all these leases now. */
  #revokeAll(ids: readonly LeaseId[]): boolean {
    if (ids.length === 0) return true
    const granting = this.#granting()
    for (const id of ids) {
      if (!this.#deadlines.has(id) || granting.has(id)) continue
      if (!this.#needs.reign.propose({ type: 'revoke', id })) break
      this.#stop(id)
      this.counts.expired += 1
    }
    return ids.every(id => !this.#deadlines.has(id))
  }

  /** A client may revoke a lease and grant its id again. An entry about the old lease must not land behind that grant. */
  #granting(): Set<LeaseId> {
    const ids = new Set<LeaseId>()
    for (const { type, data } of this.#needs.raft.unapplied()) {
      if (type !== 'normal' || !isGrant(data)) continue
      const { change } = decodeV3Command(data)
      if (change.type === 'grant') ids.add(change.id)
    }
    return ids
  }

  /** `#checkpoint` records the time left of long leases, which would otherwise never end if leaders change often. */
  #checkpoint(): void {
    const { reign, checkpointMs } = this.#needs
    this.#checkpointedMs = this.#nowMs
    const granting = this.#granting()
    const long = [...this.#deadlines.keys()].filter(
      id => this.#leftMs(id) > checkpointMs && !granting.has(id),
    )
    for (let from = 0; from < long.length; from += CHECKPOINT_LEASES_MAX) {
      const ids = long.slice(from, from + CHECKPOINT_LEASES_MAX)
      const leases = ids.map(id => ({ id, remainingSeconds: Math.ceil(this.#leftMs(id) / 1000) }))
      if (!reign.propose({ type: 'checkpoint', leases })) return
      for (const id of ids) this.#checkpointed.add(id)
    }
  }

  /** An entry that clears checkpoints is in the log and not applied yet. */
  get #isClearing(): boolean {
    return this.#needs.raft.appliedIndex < this.#clearedIndex
  }

  /** `#clearCheckpoints` returns whether the log ends with no checkpoint of these leases in force. */
  #clearCheckpoints(ids: readonly LeaseId[]): boolean {
    const leases = ids.filter(id => this.#checkpointed.has(id)).map(id => ({ id, remainingSeconds: 0 }))
    if (leases.length === 0) return true
    if (!this.#needs.reign.propose({ type: 'checkpoint', leases })) return false
    this.#clearedIndex = this.#needs.raft.lastIndex
    for (const { id } of leases) this.#checkpointed.delete(id)
    return true
  }
}

function secondsOf({ ttlSeconds, remainingSeconds }: Lease): number {
  return remainingSeconds > 0 ? remainingSeconds : ttlSeconds
}
