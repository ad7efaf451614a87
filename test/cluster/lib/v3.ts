import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { Maintenance } from '#lib/etcd/v3/generated/maintenance_pb.js'
import { V3Client } from '#lib/etcd/v3/host/client.ts'
import { bytesOf } from '#lib/etcd/v3/keys.ts'
import type { Member } from './member.ts'

const CALL_TIMEOUT_MS = 20_000

/** `withClient` lends a client that asks one member, once. */
export async function withClient<T>(member: Member, use: (client: V3Client) => Promise<T>): Promise<T> {
  const limits = { timeoutMs: CALL_TIMEOUT_MS, dialTimeoutMs: CALL_TIMEOUT_MS }
  const client = new V3Client({ endpoints: [member.clientUrl], failsFast: true, ...limits })
  try {
    return await use(client)
  } finally {
    client.close()
  }
}

/** `putMany` writes `count` values of `bytes` bytes to `keys` keys at once, and returns the highest revision. */
export function putMany(member: Member, count: number, keys: number, bytes: number): Promise<bigint> {
  return withClient(member, async client => {
    const put = (_: unknown, at: number) =>
      client.call(KV.method.put, { key: bytesOf(`key-${at % keys}`), value: Buffer.alloc(bytes, at) })
    const answers = await Promise.all(Array.from({ length: count }, put))
    return BigInt(Math.max(...answers.map(({ header }) => Number(header!.revision))))
  })
}

/** `stateOf` returns a member's revision, compaction mark and hash, once it has applied all that was committed. */
export function stateOf(
  member: Member,
): Promise<{ revision: bigint; compactRevision: bigint; hash: number }> {
  return withClient(member, async client => {
    await client.call(KV.method.range, { key: bytesOf('barrier') })
    const { header, compactRevision, hash } = await client.call(Maintenance.method.hashKV, {})
    return { revision: header!.revision, compactRevision, hash }
  })
}
