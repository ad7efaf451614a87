import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Test } from 'tap'
import { CallError } from '#lib/etcd/v3/failure.ts'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { V3Client, type V3ClientOptions } from '#lib/etcd/v3/host/client.ts'
import { bytesOf, textOf } from '#lib/etcd/v3/keys.ts'
import type { TestCertificate } from '../../lib/tls/certificates.ts'
import { ownFolder, Place, type Program } from '../lib/program.ts'

/** The limit of a call that should succeed, on a busy host. */
const CALL_MS_MAX = 60_000

/** `clientOf` makes a client that asks once, and is closed after the test. */
export function clientOf(t: Test, url: string, options: Partial<V3ClientOptions> = {}): V3Client {
  const patience = { timeoutMs: CALL_MS_MAX, dialTimeoutMs: CALL_MS_MAX }
  const client = new V3Client({ endpoints: [url], failsFast: true, ...patience, ...options })
  t.teardown(() => client.close())
  return client
}

/** `startOne` starts a cluster of one member. */
export async function startOne(
  t: Test,
  flags: readonly string[] = [],
): Promise<{ place: Place; program: Program; client: V3Client }> {
  const place = new Place('n1', await ownFolder(t))
  const program = place.start(t, flags)
  await program.says('ready to serve client requests')
  return { place, program, client: clientOf(t, place.clientUrl) }
}

/** `outcomeOf` returns `ok`, or the code and the text of a call's failure. */
export async function outcomeOf(call: Promise<unknown>): Promise<string> {
  try {
    await call
    return 'ok'
  } catch (error) {
    if (!(error instanceof CallError)) throw error
    return `${error.code} ${error.message}`
  }
}

/** `put` returns the revision. */
export async function put(client: V3Client, key: string, value: string | Uint8Array = ''): Promise<bigint> {
  return (await client.call(KV.method.put, { key: bytesOf(key), value: bytesOf(value) })).header!.revision
}

/** `get` returns undefined for a missing key. */
export async function get(client: V3Client, key: string, serializable = false): Promise<string | undefined> {
  const [kv] = (await client.call(KV.method.range, { key: bytesOf(key), serializable })).kvs
  return kv && textOf(kv.value)
}

/** `tlsFlags` writes a certificate's files, and returns the flags that give them to the client port. */
export async function tlsFlags(
  folder: string,
  name: string,
  { cert, key, ca }: TestCertificate,
): Promise<string[]> {
  const files = Object.entries({ 'cert-file': cert, 'key-file': key, 'trusted-ca-file': ca })
  for (const [flag, text] of files) await writeFile(join(folder, `${name}.${flag}`), text)
  return files.map(([flag]) => `--${flag}=${join(folder, `${name}.${flag}`)}`)
}
