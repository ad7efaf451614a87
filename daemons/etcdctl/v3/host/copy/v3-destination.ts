import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { CallError, isError } from '#lib/etcd/v3/failure.ts'
import { Compare_CompareTarget, KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { Lease } from '#lib/etcd/v3/generated/lease_pb.js'
import type { KeyValue } from '#lib/etcd/v3/generated/mvcc_pb.js'
import { CODE, type Status } from '#lib/grpc/status.ts'
import { type Entry, keyOf, type Life, nameOf, secondsUntil, shown } from '../../copy/entry.ts'
import type { Plan } from '../../copy/plan.ts'
import type { Destination } from '../../copy/sides.ts'
import { Stamps } from '../../copy/stamps.ts'
import { failureAt, inWaves, type Link } from './link.ts'
import { V3Source } from './v3-source.ts'

/** A lease may run out between its grant and the put. */
const GRANTS_MAX = 3
const DELETES_MAX = 128

/** `V3Destination` creates keys in transactions, and knows them afterwards by the revisions of those. */
export class V3Destination extends V3Source implements Destination {
  isTouched = false
  /** The source if it is v3 too, in which case leases keep their ids. */
  readonly #origin: V3Source | undefined
  readonly #stamps = new Stamps()
  /** The lease here for each life at the source. */
  readonly #leases = new Map<Life['id'], bigint>()
  readonly #granted = new Set<bigint>()
  readonly #checked = new Set<bigint>()
  /** The first entry of a transaction that has failed. The original applies the one that exceeds its quota. */
  #doubtful: Entry | undefined
  /** It falls when the server finds a transaction too large. */
  #operationsMax = Infinity

  constructor(link: Link, plan: Plan, origin: V3Source | undefined) {
    super(link, plan)
    this.#origin = origin
  }

  async expect(entries: readonly Entry[]): Promise<void> {
    const ids = entries.map(({ life }) => life?.id).filter(id => typeof id === 'bigint')
    await inWaves([...new Set(ids)], id => this.#checkLease(id))
  }

  async write(entries: readonly Entry[]): Promise<void> {
    this.isTouched = true
    await this.#inTransactions(entries, async part => {
      const lives = [
        ...new Map(part.flatMap(({ life }) => (life ? [[life.id, life] as const] : []))).values(),
      ]
      for (let grants = 1; ; grants++) {
        await inWaves(lives, life => this.#grant(life))
        try {
          return await this.#create(part)
        } catch (error) {
          if (!isCausedBy(error, ERRORS.leaseNotFound) || grants === GRANTS_MAX) throw error
        }
        await inWaves(
          lives,
          async ({ id }) => (await this.lease(this.#leases.get(id)!)) ?? this.#leases.delete(id),
        )
      }
    })
  }

  /** A copy of everything also takes the leases without keys, since their holders may yet use them. */
  async finish(): Promise<number> {
    const origin = this.#origin
    if (origin === undefined || this.plan.prefix !== '') return this.#leases.size
    const bare = (await origin.leases()).filter(id => !this.#leases.has(id))
    await inWaves(bare, async id => {
      const endMs = await origin.endOf(id)
      if (endMs === undefined) return
      await this.#checkLease(id)
      this.isTouched = true
      await this.#grant({ id, endMs })
    })
    return this.#leases.size
  }

  isOwn({ stamp }: Entry): boolean {
    return this.#stamps.has(stamp)
  }

  async undo(removed: (keys: number) => void): Promise<void> {
    await this.#settleDoubt()
    this.#operationsMax = Math.min(this.#operationsMax, DELETES_MAX)
    for await (const page of this.pages(0)) {
      const own = page.filter(({ modRevision }) => this.#stamps.has(Number(modRevision)))
      await this.#inTransactions(own, part => this.#delete(part))
      removed(own.length)
    }
    await inWaves([...this.#granted], async id => {
      // A revocation would delete the keys that others have put on the lease.
      if ((await this.lease(id, true))?.keys.length !== 0) return
      await this.ask(Lease.method.leaseRevoke, { ID: id }, { isRepeatable: true }).catch(
        ignoring(ERRORS.leaseNotFound),
      )
    })
  }

  removal(): string[][] {
    const { path, prefix } = this.plan
    const below = ['del', '--prefix', keyOf(prefix).toString()]
    return path === undefined ? [below] : [['del', keyOf(path).toString()], below]
  }

  /** `#checkLease` accepts a lease of the same id only if an earlier copy, of another prefix, has brought it here. */
  async #checkLease(id: bigint): Promise<void> {
    if (this.#checked.has(id)) return
    this.#checked.add(id)
    const here = await this.lease(id, true)
    if (here === undefined) return
    const there = new Set((await this.#origin?.lease(id, true))?.keys.map(nameOf))
    if (here.keys.some(key => there.has(nameOf(key)))) this.#leases.set(id, id)
    else throw this.#takenLease(id)
  }

  #takenLease(id: bigint): Error {
    const hex = id.toString(16)
    const advice = `wait for its end, or run 'etcdctl lease revoke ${hex}' there`
    return failureAt(this.link, `has another lease with the id ${hex}; ${advice}`)
  }

  async #grant({ id, endMs }: Life): Promise<void> {
    if (this.#leases.has(id)) return
    const wanted = typeof id === 'bigint' ? id : 0n
    const TTL = BigInt(secondsUntil(endMs, performance.now()))
    try {
      const { ID } = await this.ask(Lease.method.leaseGrant, { ID: wanted, TTL })
      this.#granted.add(ID)
      this.#leases.set(id, ID)
    } catch (error) {
      if (isCausedBy(error, ERRORS.leaseExists)) throw this.#takenLease(wanted)
      // It may have been granted all the same.
      if (wanted !== 0n) this.#granted.add(wanted)
      throw error
    }
  }

  async #create(entries: readonly Entry[]): Promise<void> {
    const puts = entries.map(({ name, value, life }) => ({
      key: keyOf(name),
      value,
      lease: life === undefined ? 0n : this.#leases.get(life.id)!,
    }))
    this.#doubtful = entries[0]
    const { succeeded, header } = await this.ask(KV.method.txn, {
      compare: puts.map(({ key }) => isAt(key, 0n)),
      success: puts.map(value => ({ request: { case: 'requestPut' as const, value } })),
    })
    this.#doubtful = undefined
    if (succeeded) return this.#stamps.add(Number(header?.revision))
    const range = `${shown(entries[0]!.name)} to ${shown(entries.at(-1)!.name)}`
    throw failureAt(this.link, `got a key from ${range} during the copy; stop its writers, and copy again`)
  }

  async #settleDoubt(): Promise<void> {
    if (this.#doubtful === undefined) return
    const { name, value } = this.#doubtful
    const [found] = (await this.ask(KV.method.range, { key: keyOf(name) })).kvs
    if (found?.version === 1n && Buffer.compare(found.value, value) === 0)
      this.#stamps.add(Number(found.modRevision))
    this.#doubtful = undefined
  }

  /** `#delete` spares a key that has changed since it was read. */
  async #delete(kvs: readonly KeyValue[]): Promise<void> {
    const request = {
      compare: kvs.map(({ key, modRevision }) => isAt(key, modRevision)),
      success: kvs.map(({ key }) => ({ request: { case: 'requestDeleteRange' as const, value: { key } } })),
    }
    const answer = await this.ask(KV.method.txn, request, { isRepeatable: true }).catch(
      ignoring(ERRORS.noSpace),
    )
    // Above its quota the original refuses every transaction, but no plain delete.
    if (answer === undefined)
      await inWaves(kvs, ({ key }) => this.ask(KV.method.deleteRange, { key }, { isRepeatable: true }))
    else if (!answer.succeeded && kvs.length > 1) await inWaves(kvs, kv => this.#delete([kv]))
  }

  /** `#inTransactions` halves the parts until the server takes them. */
  async #inTransactions<T>(items: readonly T[], send: (part: readonly T[]) => Promise<void>): Promise<void> {
    for (let at = 0; at < items.length;) {
      const part = items.slice(at, at + this.#operationsMax)
      try {
        await send(part)
        at += part.length
      } catch (error) {
        if (!isTooLarge(error) || part.length === 1) throw error
        this.#operationsMax = Math.ceil(part.length / 2)
      }
    }
  }
}

/** `isAt` compares the revision of a key's last change, which is 0 for a key that does not exist. */
function isAt(key: Uint8Array, revision: bigint) {
  return {
    key,
    target: Compare_CompareTarget.MOD,
    targetUnion: { case: 'modRevision' as const, value: revision },
  }
}

function isCausedBy(error: unknown, status: Status): boolean {
  return error instanceof Error && isError(error.cause, status)
}

function ignoring(status: Status): (error: unknown) => undefined {
  return error => {
    if (!isCausedBy(error, status)) throw error
  }
}

function isTooLarge(error: unknown): boolean {
  const cause = error instanceof Error ? error.cause : undefined
  if (!(cause instanceof CallError)) return false
  if (cause.code === CODE.resourceExhausted) return cause.message.includes('larger than max')
  return isError(cause, ERRORS.tooManyOps) || isError(cause, ERRORS.requestTooLarge)
}
