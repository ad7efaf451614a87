// A single member of the original, as the source of snapshots.
import { mkdir } from 'node:fs/promises'
import type { Test } from 'tap'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import type { V3Client } from '#lib/etcd/v3/host/client.ts'
import { bytesOf } from '#lib/etcd/v3/keys.ts'
import { Member } from '../../../cluster/lib/member.ts'
import { type Place, until } from '../../../etcd/lib/program.ts'
import { clientOf, get } from '../../../etcd/v3/lib.ts'

const TXN_PUTS = 1000
const FLAGS = ['--unsafe-no-fsync', '--bcrypt-cost=4', `--max-txn-ops=${TXN_PUTS}`]

/** `startOriginal` resolves when the program `server` serves at a place. */
export async function startOriginal(
  t: Test,
  server: string,
  place: Place,
  more: readonly string[] = [],
): Promise<{ member: Member; client: V3Client }> {
  const { name, clientUrl } = place
  const flags = [...place.flags, `--initial-cluster=${place.entry}`, ...FLAGS, ...more]
  const program = { name: 'original', command: [server] as const, env: {}, isOurs: false }
  const member = new Member({ name, folder: `${place.folder}.run`, clientUrl, flags, program })
  await mkdir(member.folder, { recursive: true })
  t.teardown(() => member.kill())
  await member.start()
  const client = clientOf(t, clientUrl)
  await until('the original to serve', () => get(client, 'any').then(() => true))
  return { member, client }
}

/** `keyOf` scatters the keys, so that their order is not that of their revisions. */
export function keyOf(at: number): string {
  return `/registry/${at % 97}/${(Math.imul(at, 0x9e3779b1) >>> 0).toString(16)}`
}

/** `fill` puts the first `count` keys, with values of about 100 bytes. */
export async function fill(client: V3Client, count: number, leaseOf = (_at: number) => 0n): Promise<void> {
  for (let from = 0; from < count; from += TXN_PUTS) {
    const success = Array.from({ length: Math.min(TXN_PUTS, count - from) }, (_, offset) => {
      const at = from + offset
      const value = {
        key: bytesOf(keyOf(at)),
        value: bytesOf(`${at} of ${count}`.padEnd(100)),
        lease: leaseOf(at),
      }
      return { request: { case: 'requestPut' as const, value } }
    })
    await client.call(KV.method.txn, { success })
  }
}
