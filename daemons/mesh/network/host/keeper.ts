import { setTimeout as pause } from 'node:timers/promises'
import { UserError } from '#lib/errors.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import { Turns } from '#lib/turns.ts'
import { readCards, readRoutes } from '../../kernel/host/kernel.ts'
import type { Tool } from '../../kernel/host/tool.ts'
import { putFile, textIn } from '../../names/host/files.ts'
import { reasonOf, type Troubles } from '../../names/troubles.ts'
import type { FlannelSettings } from '../flannel.ts'
import { decodeHolding, encodeHolding, type Holding } from '../holding.ts'
import { type Claim, collide, type Owner, rivalOf } from '../lease.ts'
import { Leases } from '../leases.ts'
import { adviceFor, hasBlock, MESH_PREFIX, meshPool, networksToAvoid, type Pool } from '../pool.ts'

export type Connect = () => Promise<{ keys: KeyStore; close(): void }>

export interface KeeperOptions {
  /** Goes before each path. */
  root: string
  tool: Tool
  troubles: Troubles
  connect: Connect
  /** The mesh's range; undefined without a secret. */
  range: string | undefined
  /** Reads flannel's settings as they are now. */
  flannel: () => Promise<FlannelSettings>
  /** Returns this machine and the others in the roster. */
  roster: () => Omit<Claim, 'saved'>
  /** Replaces `RETRY_MS`. */
  retryMs?: number | undefined
}

/** The time for which a machine with a saved block waits for etcd. */
const SAVED_MS_MAX = 3_000
const ATTEMPT_MS_MAX = 20_000
/** The pause between attempts doubles, since each runs several programs and flannel may wait for ever. */
const RETRY_MS = 1_000
const RETRY_MS_MAX = 5_000
const LEASE = 'lease'
const OVERLAP = 'overlap'

/** `BlockKeeper` leases this machine's block, saves it, and keeps its key in etcd. */
export class BlockKeeper {
  /** Changes only when it is on disk. */
  holding: Holding | undefined
  readonly #options: KeeperOptions
  readonly #file: string
  readonly #turns = new Turns()

  constructor(options: KeeperOptions) {
    this.#options = options
    this.#file = `${options.root}/var/lib/mesh/lease.json`
  }

  /** Reads the saved block. */
  async load(): Promise<void> {
    this.holding = decodeHolding(await textIn(this.#file))
  }

  /**
   * Returns the block for a start of Docker or flannel. etcd is asked first, since only it knows that the block has left
   * the range or gone to another. If it gives none, the saved block serves. Without one, this waits for etcd, and
   * flannel waits for its configuration too.
   *
   * @throws UserError if there is no block, at the latest when the signal ends the wait
   */
  async lease(user: 'docker' | 'flannel', signal: AbortSignal): Promise<Holding> {
    const { troubles, retryMs = RETRY_MS } = this.#options
    for (let pauseMs = retryMs; ; pauseMs = Math.min(2 * pauseMs, RETRY_MS_MAX)) {
      const saved = this.#fallback(user)
      let reason: string
      try {
        const deadlineMs = saved === undefined ? ATTEMPT_MS_MAX : SAVED_MS_MAX
        const holding = await this.#turns.take(() => this.#acquire(user, deadlineMs, signal))
        if (holding !== undefined) return holding
        reason = `etcd has no ${(await this.#options.flannel()).prefix}/config`
      } catch (error) {
        reason = reasonOf(error)
        if (error instanceof UserError && saved === undefined) {
          troubles.set(LEASE, [`no block: ${reason}`])
          throw error
        }
      }
      if (saved !== undefined) {
        troubles.set(LEASE, [`using the saved block ${saved.block}: ${reason}`])
        return this.holding!
      }
      // An attempt that was cut short says nothing new.
      if (!signal.aborted || troubles.of(LEASE).length === 0) troubles.set(LEASE, [`no block: ${reason}`])
      await pause(pauseMs, undefined, { signal }).catch(() => {})
      if (signal.aborted) throw new UserError(troubles.of(LEASE)[0] ?? `no block: ${reason}`)
    }
  }

  /** Tries once to lease a block for Docker, and returns whether that has worked. */
  async tryLease(signal: AbortSignal): Promise<boolean> {
    try {
      return (await this.#turns.take(() => this.#acquire('docker', ATTEMPT_MS_MAX, signal))) !== undefined
    } catch (error) {
      this.#options.troubles.set(LEASE, [`no block: ${reasonOf(error)}`])
      return false
    }
  }

  /** Writes the lease again if etcd has lost it, and reports a block that must change. Returns whether etcd answered. */
  async check(signal: AbortSignal): Promise<boolean> {
    const { troubles } = this.#options
    if (this.holding === undefined) return true
    const check = async (leases: Leases, flannel: FlannelSettings): Promise<void> => {
      const { block, prefix } = this.holding!
      const other = await leases.restore(prefix, block, this.#claim())
      const pool = await this.#pool(leases, flannel, 'docker')
      const restart = `restart ${this.#options.range === undefined ? 'flanneld and ' : ''}Docker for a new block`
      const hasLeft = pool !== undefined && (pool.prefix !== prefix || !hasBlock(pool, block))
      troubles.set(LEASE, [
        ...(other ? [`etcd gives ${other.block} to ${other.address ?? 'another machine'}: ${restart}`] : []),
        ...(hasLeft ? [`${block} is no longer a block of ${pool.network}: ${restart}`] : []),
      ])
    }
    return await troubles.attempt('check the lease', () =>
      this.#turns.take(() => this.#withLeases(ATTEMPT_MS_MAX, signal, check)),
    )
  }

  /** Deletes the leases of a machine that was removed. @throws UserError */
  async release({ key, address }: Owner, signal: AbortSignal): Promise<void> {
    const self = this.#options.roster()
    const staying = [
      { ...self, addresses: [], claimed: null },
      ...self.peers.filter(peer => peer.key !== key),
    ]
    try {
      await this.#withLeases(SAVED_MS_MAX, signal, async (leases, flannel) => {
        for (const prefix of [MESH_PREFIX, flannel.prefix])
          await leases.release(prefix, { key, address, peers: staying })
      })
    } catch (error) {
      throw new UserError(`the block of ${address} stays leased: ${reasonOf(error)}`)
    }
  }

  async #acquire(
    user: 'docker' | 'flannel',
    deadlineMs: number,
    signal: AbortSignal,
  ): Promise<Holding | undefined> {
    const { tool, troubles } = this.#options
    const [cards, routes] = [await readCards(tool), await readRoutes(tool)]
    return await this.#withLeases(deadlineMs, signal, async (leases, flannel) => {
      const pool = await this.#pool(leases, flannel, user)
      if (pool === undefined) return undefined
      const uses = networksToAvoid(pool, { cards, routes, held: this.holding?.block })
      const avoided = uses.map(({ network }) => network)
      const block = await leases.acquire(pool, { ...this.#claim(), avoided }, Math.random)
      const { prefix, network, flannelPort } = pool
      const holding = {
        block,
        network,
        prefix,
        flannelPort,
        masquerades: flannelPort !== null && flannel.masquerades,
      }
      await putFile(this.#file, encodeHolding(holding))
      this.holding = holding
      troubles.set(LEASE, [])
      const hidden = uses.filter(({ network }) => collide(network, block)).slice(0, 1)
      troubles.set(
        OVERLAP,
        hidden.map(({ words }) => `the block ${block} overlaps ${words}: ${adviceFor(pool, 'another')}`),
      )
      // This deletes the earlier lease. If it fails, the next check does.
      await leases.restore(prefix, block, this.#claim()).catch(() => undefined)
      return holding
    })
  }

  async #pool(
    leases: Leases,
    { prefix }: FlannelSettings,
    user: 'docker' | 'flannel',
  ): Promise<Pool | undefined> {
    const { range } = this.#options
    return (
      (await leases.flannelPool(prefix)) ??
      (user === 'docker' && range !== undefined ? meshPool(range) : undefined)
    )
  }

  #fallback(user: 'docker' | 'flannel'): Holding | undefined {
    const { holding } = this
    if (holding === undefined || (user === 'flannel' && holding.flannelPort === null)) return undefined
    return rivalOf(holding.block, this.#claim()) === undefined ? holding : undefined
  }

  #claim(): Claim {
    return { ...this.#options.roster(), saved: this.holding?.block }
  }

  /** The client lives for one task: etcd is seldom asked, and its settings may have changed since. */
  async #withLeases<T>(
    deadlineMs: number,
    signal: AbortSignal,
    task: (leases: Leases, flannel: FlannelSettings) => Promise<T>,
  ): Promise<T> {
    const flannel = await this.#options.flannel()
    const client = await this.#options.connect()
    try {
      return await task(
        new Leases(client.keys, AbortSignal.any([signal, AbortSignal.timeout(deadlineMs)])),
        flannel,
      )
    } finally {
      client.close()
    }
  }
}
