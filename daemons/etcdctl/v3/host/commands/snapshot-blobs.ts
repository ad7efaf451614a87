import { createHash } from 'node:crypto'
import { Maintenance } from '#lib/etcd/v3/generated/maintenance_pb.js'
import type { V3Client } from '#lib/etcd/v3/host/client.ts'

/** `checkedBlobs` streams a member's snapshot. The last message holds the SHA-256 of all before it. */
export async function* checkedBlobs(client: V3Client, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  const stream = await client.stream(Maintenance.method.snapshot, { signal })
  stream.send({})
  stream.end()
  const hash = createHash('sha256')
  let last: Uint8Array = new Uint8Array()
  for await (const { blob } of stream) {
    hash.update(last)
    last = blob
    yield blob
  }
  if (!hash.digest().equals(last)) throw new Error('the snapshot does not match its SHA-256; save it again')
}
