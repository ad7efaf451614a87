import { Status } from '#lib/grpc/status.ts'
import type { StoreHash, StoreView } from '../../mvcc/view.ts'
import { majority } from '../../raft/quorum.ts'
import type { MemberId } from '../../raft/types.ts'
import type { Roster } from '../roster.ts'
import { Failure } from '../service.ts'
import type { Asks } from './asks.ts'

/** `UNKNOWN_MEMBER` is blamed when no hash has a majority, as in the original. */
export const UNKNOWN_MEMBER = '0'

export interface HashesNeeds {
  id: MemberId
  store: Pick<StoreView, 'hash' | 'revision' | 'compactRevision'>
  roster: Pick<Roster, 'members'>
  asks: Pick<Asks, 'ask'>
}

/** A `Mismatch` names the members whose data differs from that of the majority. */
export interface Mismatch {
  culprits: MemberId[]
  /** One line with the revision and all hashes. */
  line: string
}

/** `Hashes` compares this member's v3 store with those of the others (docs/protocols/etcd.md, "Corruption"). */
export class Hashes {
  readonly #needs: HashesNeeds

  constructor(needs: HashesNeeds) {
    this.#needs = needs
  }

  /** `compare` leaves out the members that do not answer in time, or have compacted further. */
  compare(others: readonly MemberId[], done: (mismatch: Mismatch | undefined) => void): void {
    if (others.length === 0) done(undefined)
    else
      this.#needs.store.hash(0, own =>
        own instanceof Status ? done(undefined) : this.#gather(own, others, done),
      )
  }

  /** `serve` replies with the hash at a revision and compaction mark, or with nothing if that state is gone. */
  serve(values: readonly bigint[], reply: (values: bigint[]) => void): void {
    const { store } = this.#needs
    const [revision = 0, compactRevision = 0] = values.map(Number)
    // A member that is behind is asked again.
    if (store.revision < revision || store.compactRevision < compactRevision) return
    if (store.compactRevision > compactRevision) reply([])
    else
      store.hash(revision, own =>
        reply(own instanceof Status || own.compactRevision !== compactRevision ? [] : [BigInt(own.hash)]),
      )
  }

  #gather(own: StoreHash, others: readonly MemberId[], done: (mismatch: Mismatch | undefined) => void): void {
    const { id, asks, roster } = this.#needs
    const hashes = new Map([[id, own.hash]])
    let left = others.length
    for (const other of others)
      asks.ask(other, 'hash', [BigInt(own.revision), BigInt(own.compactRevision)], reply => {
        if (!(reply instanceof Failure) && reply.length > 0) hashes.set(other, Number(reply[0]))
        left -= 1
        if (left === 0) done(mismatchOf(hashes, roster.members.length, own.revision))
      })
  }
}

function mismatchOf(
  hashes: ReadonlyMap<MemberId, number>,
  members: number,
  revision: number,
): Mismatch | undefined {
  const groups = Map.groupBy(hashes.keys(), id => hashes.get(id))
  if (groups.size === 1) return undefined
  const right = groups.values().find(ids => ids.length >= majority(members))
  const all = Array.from(hashes, ([id, hash]) => `${id} has ${hash}`).join(', ')
  return {
    culprits: right === undefined ? [UNKNOWN_MEMBER] : [...hashes.keys()].filter(id => !right.includes(id)),
    line: `the members' v3 data differs at revision ${revision} (hashes: ${all})`,
  }
}
