import assert from 'node:assert'
import { Status } from '#lib/grpc/status.ts'
import type { MemberOptions } from '../../../../daemons/etcd/member/options.ts'
import type { V3Service } from '../../../../daemons/etcd/member/service-v3.ts'
import type { Change, LeaseId, PutRequest, RangeResult } from '../../../../daemons/etcd/mvcc/types.ts'
import type { StoreHash } from '../../../../daemons/etcd/mvcc/view.ts'
import { NOBODY, type UserChange, type Who } from '../../../../daemons/etcd/users/types.ts'
import { type Node, World } from './world.ts'

export const THREE = ['a1', 'b2', 'c3']
export const SEGMENT_FOLDER = 'data/member/v3'

type Written = Parameters<Parameters<V3Service['write']>[2]>[0]

/** `V3World` is a founded cluster whose members all have the same options, and segments of 4 KiB. */
export class V3World extends World {
  readonly #options: Partial<MemberOptions>

  constructor(ids: readonly string[] = THREE, options: Partial<MemberOptions> = {}) {
    super()
    this.#options = { storeLimits: { segmentBytes: 4096 }, ...options }
    for (const id of ids) this.start(id, ids, this.#options)
    for (const node of this.nodes.values()) this.published(node)
  }

  /** `restart` ends a member's process, if it runs, and starts another on the same disk. */
  restart(id: string, options: Partial<MemberOptions> = {}): Node {
    if (this.nodes.has(id)) this.kill(id)
    const node = this.start(id, [], { ...this.#options, ...options })
    this.until('its start', () => node.member !== undefined || node.error !== undefined)
    return node
  }

  published(node: Node): Node {
    this.until('its start', () => node.member !== undefined)
    this.answer<void>(done => node.member!.whenPublished(done))
    return node
  }

  followers(): Node[] {
    const leader = this.leader()
    return [...this.nodes.values()].filter(node => node.isAlive && node !== leader)
  }

  change(node: Node, change: Change | UserChange, who: Who = NOBODY): Written {
    return this.answer(done => node.member!.v3.write(change, who, done))
  }

  /** `fill` puts `count` values of 200 bytes on ten keys, all in one turn. */
  fill(node: Node, count: number): void {
    for (let at = 1; at < count; at++)
      node.member!.v3.write(put(`key-${at % 10}`, `${at}`.repeat(200).slice(-200)), NOBODY, () => {})
    this.change(node, put('key-0', 'last'))
  }

  grant(node: Node, ttlSeconds: number, id: LeaseId = 0n): LeaseId {
    const granted = this.answer<object>(done => node.member!.v3.grant(id, ttlSeconds, NOBODY, done))
    assert('id' in granted, 'the lease is granted')
    return granted.id as LeaseId
  }

  /** `get` reads a value as this member has applied it. */
  get(node: Node, key: string): string | undefined {
    const bounds = { minModRevision: 0, maxModRevision: 0, minCreateRevision: 0, maxCreateRevision: 0 }
    const flags = { serializable: true, keysOnly: false, countOnly: false }
    const order = { sortOrder: 'none', sortTarget: 'key' } as const
    const request = {
      type: 'range',
      key,
      rangeEnd: '',
      limit: 0,
      revision: 0,
      ...bounds,
      ...flags,
      ...order,
    } as const
    const result = this.answer<RangeResult | Status>(done => node.member!.v3.store.range(request, done))
    assert(!(result instanceof Status))
    return result.kvs[0] && Buffer.from(result.kvs[0].value).toString()
  }

  hash(node: Node): StoreHash | Status {
    return this.answer(done => node.member!.v3.store.hash(0, done))
  }

  /** `settle` waits until all members that run have applied the leader's log. */
  settle(): void {
    const { member } = this.leader()
    const nodes = [...this.nodes.values()].filter(({ isAlive }) => isAlive)
    this.until('all to catch up', () =>
      nodes.every(node => node.member?.appliedIndex === member!.committedIndex),
    )
  }
}

/** `put` makes a plain put. */
export function put(key: string, value: string, lease: LeaseId = 0n): PutRequest {
  return {
    type: 'put',
    key,
    value: Buffer.from(value),
    lease,
    prevKv: false,
    ignoreValue: false,
    ignoreLease: false,
  }
}

/** `deleteAll` deletes every key. */
export const deleteAll: Change = { type: 'delete', key: '\0', rangeEnd: '\0', prevKv: false }

/** `bytesBelow` sums the files in a folder of a member's disk. */
export function bytesBelow({ disk }: Node, folder: string): number {
  const paths = disk.paths().filter(path => path.startsWith(`${folder}/`))
  return paths.reduce((bytes, path) => bytes + disk.get(path)!.length, 0)
}
