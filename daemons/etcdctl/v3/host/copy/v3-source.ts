import type { DescMessage, MessageInitShape, MessageShape } from '@bufbuild/protobuf'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { CallError, isError } from '#lib/etcd/v3/failure.ts'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { Lease, type LeaseTimeToLiveResponse } from '#lib/etcd/v3/generated/lease_pb.js'
import type { KeyValue } from '#lib/etcd/v3/generated/mvcc_pb.js'
import { type CallOptions, type Method, V3Client } from '#lib/etcd/v3/host/client.ts'
import { prefixRange, ZERO } from '#lib/etcd/v3/keys.ts'
import { CODE } from '#lib/grpc/status.ts'
import { type CopyError, type Entry, keyOf, nameOf } from '../../copy/entry.ts'
import type { Plan } from '../../copy/plan.ts'
import type { Source } from '../../copy/sides.ts'
import { failureAt, inWaves, type Link, loginAdvice, reachAdvice } from './link.ts'

/** v3 limits a page by keys only, so the size of a page follows the values of the one before. */
const PAGE_KEYS_FIRST = 16
const PAGE_KEYS_MAX = 2_000
const PAGE_GROWTH_MAX = 4
const PAGE_BYTES = 4 * 1024 * 1024

/** `V3Source` reads the keys of a plan by the v3 API. */
export class V3Source implements Source {
  protected readonly link: Link
  protected readonly plan: Plan
  readonly #client: V3Client

  /** @throws Error for an invalid endpoint */
  constructor(link: Link, plan: Plan) {
    this.link = link
    this.plan = plan
    this.#client = new V3Client(link)
  }

  async open(): Promise<number> {
    // A call that waits for its login would not say why that fails.
    await this.#explained(this.#client.login())
    const { key } = prefixRange(keyOf(this.plan.prefix))
    const { header } = await this.ask(
      KV.method.range,
      { key, countOnly: true },
      { timeoutMs: this.link.openTimeoutMs },
    )
    return Number(header?.revision)
  }

  async *read(revision = 0): AsyncGenerator<Entry> {
    for await (const page of this.pages(revision)) {
      const ids = [...new Set(page.map(({ lease }) => lease))].filter(id => id !== 0n)
      const ends = new Map(await inWaves(ids, async id => [id, await this.endOf(id)] as const))
      for (const { key, value, lease, modRevision, createRevision } of page) {
        const endMs = ends.get(lease)
        // The lease has ended since that revision, and has taken the key along.
        if (lease !== 0n && endMs === undefined) continue
        const life = endMs === undefined ? undefined : { id: lease, endMs }
        yield { name: nameOf(key), value, stamp: Number(modRevision), created: Number(createRevision), life }
      }
    }
  }

  /** `leases` lists the ids of all leases. */
  async leases(): Promise<bigint[]> {
    return (await this.ask(Lease.method.leaseLeases, {})).leases.map(({ ID }) => ID)
  }

  /** `lease` returns a lease, or undefined if there is none with this id. */
  async lease(id: bigint, keys = false): Promise<LeaseTimeToLiveResponse | undefined> {
    const answer = await this.ask(Lease.method.leaseTimeToLive, { ID: id, keys })
    return answer.grantedTTL > 0n ? answer : undefined
  }

  /** `endOf` returns the moment at which a lease runs out, or undefined if it has. */
  async endOf(id: bigint): Promise<number | undefined> {
    const lease = await this.lease(id)
    return lease && performance.now() + Number(lease.TTL) * 1000
  }

  close(): void {
    this.#client.close()
  }

  protected async *pages(at: number): AsyncGenerator<KeyValue[]> {
    const { path, prefix } = this.plan
    const revision = BigInt(at)
    if (path !== undefined) yield (await this.ask(KV.method.range, { key: keyOf(path), revision })).kvs
    let { key, rangeEnd } = prefixRange(keyOf(prefix))
    for (let limit = PAGE_KEYS_FIRST; ;) {
      const { kvs, more } = await this.ask(KV.method.range, { key, rangeEnd, revision, limit: BigInt(limit) })
      yield kvs
      if (!more) return
      key = Buffer.concat([kvs.at(-1)!.key, ZERO])
      const bytes = kvs.reduce((sum, kv) => sum + kv.key.length + kv.value.length, 0)
      limit = Math.min(PAGE_KEYS_MAX, Math.ceil(limit * Math.min(PAGE_GROWTH_MAX, PAGE_BYTES / bytes)))
    }
  }

  /** `ask` makes a call. @throws CopyError, whose cause is the `CallError` */
  protected ask<I extends DescMessage, O extends DescMessage>(
    method: Method<I, O>,
    request: MessageInitShape<I>,
    options: CallOptions = {},
  ): Promise<MessageShape<O>> {
    return this.#explained(this.#client.call(method, request, options))
  }

  async #explained<T>(call: Promise<T>): Promise<T> {
    try {
      return await call
    } catch (error) {
      throw error instanceof CallError ? Object.assign(explain(this.link, error), { cause: error }) : error
    }
  }
}

function explain(link: Link, error: CallError): CopyError {
  const last = error.cause instanceof CallError ? error.cause : error
  if (isError(error, ERRORS.compacted))
    return failureAt(
      link,
      'has compacted the revision that was being read; copy again, between two compactions',
    )
  if (isError(error, ERRORS.noSpace))
    return failureAt(
      link,
      "has reached its quota; raise --quota-backend-bytes, and run 'etcdctl alarm disarm'",
    )
  if ([ERRORS.authFailed, ERRORS.userEmpty, ERRORS.permissionDenied].some(status => isError(error, status)))
    return failureAt(link, `refuses (${error.message}); ${loginAdvice(link)}`, 'refused')
  if (last.reach === 'foreign')
    return failureAt(
      link,
      `does not speak v3 (${last.message}); check the URL, or give --${link.flag}-api 2`,
      'other API',
    )
  if (error.code === CODE.unavailable || error.code === CODE.deadlineExceeded)
    return failureAt(link, `does not answer (${last.message}); ${reachAdvice(link)}`)
  return failureAt(link, `refuses (${error.message})`, 'refused')
}
