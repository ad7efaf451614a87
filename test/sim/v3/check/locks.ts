import type { Key, LeaseId } from '../../../../daemons/etcd/mvcc/types.ts'
import { Violation } from '../../check/violation.ts'
import { within } from '../model/keys.ts'
import { below } from '../model/requests.ts'
import type { Paths } from '../paths.ts'
import type { Ledger } from './ledger.ts'

/** `LockChecker` knows the clients that believe they hold a lock: from its answer until they call to give it up. */
export class LockChecker {
  readonly #ledger: Ledger
  readonly #paths: Paths
  readonly #holders = new Map<LeaseId, string>()

  constructor(ledger: Ledger, paths: Paths) {
    this.#ledger = ledger
    this.#paths = paths
  }

  /** `locking` notes a call, and returns the function that takes the key of a successful answer. */
  locking(name: string, lease: LeaseId): (key: Key) => void {
    const ledger = this.#ledger
    const since = ledger.position
    const isTaken = within(ledger.state.keys, below(name)).length > 0
    return key => {
      const { leases } = ledger.state
      for (const [other, held] of this.#holders)
        if (held === name && leases.has(other) && leases.has(lease))
          throw new Violation('lock-exclusive', `leases ${other} and ${lease} both live and hold ${name}`)
      const wasOldest = ledger.states.slice(since).some(({ keys }) => {
        const [oldest] = within(keys, below(name)).sort((a, b) => a.createRevision - b.createRevision)
        return oldest?.key === key && oldest.lease === lease
      })
      if (!wasOldest)
        throw new Violation('lock-exclusive', `${key} gets the lock and never was its oldest key`)
      this.#holders.set(lease, name)
      this.#paths.fired('lock-held')
      if (isTaken) this.#paths.fired('lock-awaited')
    }
  }

  /** `unlocking` notes that the client of a lease no longer counts on its lock. */
  unlocking(lease: LeaseId): void {
    this.#holders.delete(lease)
  }
}
