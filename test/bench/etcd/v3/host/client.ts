import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { V3Client } from '#lib/etcd/v3/host/client.ts'
import { bytesOf } from '#lib/etcd/v3/keys.ts'
import { until } from '../../../../cluster/lib/until.ts'

/** This allows for a start with a million keys. */
const TIMEOUT_MS = 120_000

/** `withClient` gives `use` an ordinary client, for the calls around a load. */
export async function withClient<T>(url: string, use: (client: V3Client) => Promise<T>): Promise<T> {
  const client = new V3Client({ endpoints: [url], timeoutMs: TIMEOUT_MS, failsFast: true })
  try {
    return await use(client)
  } finally {
    client.close()
  }
}

/** `untilServing` resolves when a member has taken a v3 write. A new cluster must first agree on its version. */
export async function untilServing(url: string): Promise<void> {
  await until(`a v3 write at ${url}`, TIMEOUT_MS, () =>
    withClient(url, client => client.call(KV.method.put, { key: bytesOf('/alive') })),
  )
}
