import { UserError } from '#lib/errors.ts'
import { ErrorCode, hasCode } from '#lib/etcd/errors.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import {
  type Claim,
  chooseBlock,
  collide,
  decodeLease,
  encodeLease,
  isOwn,
  type Lease,
  leaseKey,
  type Owner,
} from './lease.ts'
import { adviceFor, flannelPool, type Pool } from './pool.ts'

const TRIES_MAX = 20
/** After each lost race a machine picks among this many times more free blocks, so a hundred at once need few rounds. */
const SPREAD = 4
const SPREAD_BLOCKS_MAX = 256
/** These mean that another machine wrote the key first. */
const LOST_RACE = [ErrorCode.alreadyExists, ErrorCode.compareFailed, ErrorCode.keyNotFound]

/**
 * `Leases` reads and writes leases. Each write names what it expects, so no two machines get one key. A write whose
 * answer is lost does no harm, since the next attempt finds the lease. All methods throw the store's errors.
 */
export class Leases {
  readonly #store: KeyStore
  readonly #signal: AbortSignal

  /** @param signal ends all requests */
  constructor(store: KeyStore, signal: AbortSignal) {
    this.#store = store
    this.#signal = signal
  }

  /** Returns undefined if flannel has no configuration. @throws UserError if it is invalid */
  async flannelPool(prefix: string): Promise<Pool | undefined> {
    try {
      const { node } = await this.#store.get(`${prefix}/config`, { quorum: true }, this.#signal)
      return flannelPool(node.value, prefix)
    } catch (error) {
      if (hasCode(error, ErrorCode.keyNotFound)) return undefined
      throw error
    }
  }

  /** Returns all leases, and the index after which to watch for changes. */
  async list(prefix: string): Promise<{ leases: Lease[]; index: number }> {
    try {
      const { node, index } = await this.#store.get(`${prefix}/subnets`, { quorum: true }, this.#signal)
      return { leases: (node.nodes ?? []).flatMap(node => decodeLease(node) ?? []), index }
    } catch (error) {
      if (hasCode(error, ErrorCode.keyNotFound)) return { leases: [], index: error.index }
      throw error
    }
  }

  /**
   * Leases a block.
   *
   * @param random gives [0, 1)
   * @throws UserError if no block is free
   */
  async acquire(pool: Pool, claim: Claim, random: () => number): Promise<string> {
    for (let tries = 0; tries < TRIES_MAX; tries++) {
      const { leases } = await this.list(pool.prefix)
      const skip = Math.floor(random() * Math.min(SPREAD ** tries, SPREAD_BLOCKS_MAX))
      const block = chooseBlock(pool, leases, claim, skip)
      if (block === undefined)
        throw new UserError(
          `no block of ${pool.network} is free`,
          `delete the leases of machines that are gone from ${pool.prefix}/subnets, or ${adviceFor(pool, 'a larger')}`,
        )
      if (await this.#write(pool.prefix, block, leases, claim)) return block
    }
    throw new UserError(`other machines took the chosen block ${TRIES_MAX} times`, 'try again')
  }

  /** Writes the lease of a block again if it is missing or outdated. Returns another's lease that is in the way. */
  async restore(prefix: string, block: string, claim: Claim): Promise<Lease | undefined> {
    const { leases } = await this.list(prefix)
    const other = leases.find(lease => !isOwn(lease, claim) && collide(lease.block, block))
    if (other !== undefined) return other
    await this.#write(prefix, block, leases, claim)
    // The machine gives up its earlier blocks only here, when the new one is saved.
    await this.#delete(
      prefix,
      leases.filter(lease => lease.key === claim.key && lease.block !== block),
    )
    return undefined
  }

  /** Deletes the leases of a machine that was removed. */
  async release(prefix: string, owner: Omit<Claim, 'saved'>): Promise<void> {
    const { leases } = await this.list(prefix)
    const staying = new Set(owner.peers.map(({ key }) => key))
    await this.#delete(
      prefix,
      leases.filter(lease => isOwn(lease, owner) && !staying.has(lease.key ?? '')),
    )
  }

  /** Returns false if the key has changed since it was listed. */
  async #write(prefix: string, block: string, leases: readonly Lease[], owner: Owner): Promise<boolean> {
    const old = leases.find(lease => lease.block === block)
    if (old?.key === owner.key && old.address === owner.address && !old.expires) return true
    const condition = old === undefined ? { prevExist: false } : { prevIndex: old.index }
    return await wins(this.#store.set(leaseKey(prefix, block), encodeLease(owner), condition, this.#signal))
  }

  async #delete(prefix: string, leases: readonly Lease[]): Promise<void> {
    for (const { block, index } of leases)
      await wins(this.#store.delete(leaseKey(prefix, block), { prevIndex: index }, this.#signal))
  }
}

async function wins(write: Promise<unknown>): Promise<boolean> {
  try {
    await write
    return true
  } catch (error) {
    if (LOST_RACE.some(code => hasCode(error, code))) return false
    throw error
  }
}
