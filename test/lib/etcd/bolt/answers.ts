// Questions whose answers must be the same before and after a restore.
import { createHash } from 'node:crypto'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { Lease } from '#lib/etcd/v3/generated/lease_pb.js'
import type { KeyValue } from '#lib/etcd/v3/generated/mvcc_pb.js'
import { Watch } from '#lib/etcd/v3/generated/watch_pb.js'
import type { V3Client } from '#lib/etcd/v3/host/client.ts'
import { textOf, ZERO } from '#lib/etcd/v3/keys.ts'

const PAGE_KEYS = 20_000n

/** A digest stands for many lines, whose difference tap would take minutes to print. */
class Lines {
  count = 0
  readonly #hash = createHash('sha256')

  add(...kvs: (KeyValue | undefined)[]): void {
    this.count += 1
    for (const kv of kvs) {
      const numbers = [kv?.createRevision, kv?.modRevision, kv?.version, kv?.lease, kv?.key.length]
      this.#hash
        .update(`${numbers}\n`)
        .update(kv?.key ?? '')
        .update(kv?.value ?? '')
    }
  }

  end(): { count: number; digest: string } {
    return { count: this.count, digest: this.#hash.digest('hex') }
  }
}

/** `keysAt` sums up all keys at a revision. */
export async function keysAt(client: V3Client, revision: bigint) {
  const lines = new Lines()
  for (let key = ZERO; ;) {
    const { kvs, more, header } = await client.call(KV.method.range, {
      key,
      rangeEnd: ZERO,
      revision,
      limit: PAGE_KEYS,
    })
    for (const kv of kvs) lines.add(kv)
    if (!more) return { ...lines.end(), revision: header!.revision }
    key = Buffer.concat([kvs.at(-1)!.key, ZERO])
  }
}

/** `eventsOf` sums up the events of a watch on all keys, up to the revision `last`. */
export async function eventsOf(client: V3Client, startRevision: bigint, last: bigint) {
  const lines = new Lines()
  const stream = await client.stream(Watch.method.watch)
  const value = { key: ZERO, rangeEnd: ZERO, startRevision, prevKv: true }
  stream.send({ requestUnion: { case: 'createRequest', value } })
  for await (const { events, canceled, compactRevision } of stream) {
    if (canceled) return { count: 0, compactRevision }
    for (const { kv, prevKv } of events) lines.add(kv, prevKv)
    if (events.at(-1)?.kv?.modRevision === last) break
  }
  return lines.end()
}

/** `leasesOf` lists the leases with their keys. */
export async function leasesOf(client: V3Client) {
  const ids = (await client.call(Lease.method.leaseLeases, {})).leases.map(({ ID }) => ID).sort()
  const answers = await Promise.all(
    ids.map(ID => client.call(Lease.method.leaseTimeToLive, { ID, keys: true })),
  )
  return answers.map(({ ID, grantedTTL, keys }) => `${ID} ${grantedTTL} ${keys.map(textOf).sort()}`)
}
