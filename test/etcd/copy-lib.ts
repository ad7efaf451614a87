import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import type { Test } from 'tap'
import { EtcdClient } from '#lib/etcd/host/client.ts'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { Lease } from '#lib/etcd/v3/generated/lease_pb.js'
import { V3Client } from '#lib/etcd/v3/host/client.ts'
import { type Bytes, bytesOf, prefixRange, textOf } from '#lib/etcd/v3/keys.ts'
import { ownClient, runLine } from '../compat/lib/client.ts'
import { findOriginalsV3 } from '../compat/lib/programs.ts'
import { startServer } from '../compat/lib/server.ts'
import { patience } from '../lib/pace.ts'
import { startOne } from './v3/lib.ts'

/** `etcdctl` runs a line in this process. */
export function etcdctl(line: string, env: Record<string, string> = {}, input = '') {
  return runLine(ownClient, line, env, input)
}

/** A `Store` is a server with a client of each API. */
export class Store {
  readonly url: string
  readonly v2: EtcdClient['keys']
  readonly v3: V3Client

  constructor(t: Test, url: string) {
    const old = new EtcdClient({ endpoints: [url], headerTimeoutMs: patience(10_000) })
    this.url = url
    this.v2 = old.keys
    this.v3 = new V3Client({ endpoints: [url], timeoutMs: patience(10_000) })
    t.teardown(() => {
      old.close()
      this.v3.close()
    })
  }

  static async ours(t: Test, flags: string[] = []): Promise<Store> {
    return new Store(t, (await startOne(t, flags)).place.clientUrl)
  }

  static async original(t: Test, flags: string[] = []): Promise<Store> {
    const server = await startServer((await findOriginalsV3()).server, flags)
    t.teardown(() => server.stop())
    return new Store(t, server.client)
  }

  async put(key: Bytes, value: Bytes = '', lease = 0n): Promise<bigint> {
    const { header } = await this.v3.call(KV.method.put, { key: bytesOf(key), value: bytesOf(value), lease })
    return header!.revision
  }

  /** `fill` writes `hundreds` of keys, from `PREFIX00000` on. */
  async fill(prefix: string, hundreds: number, value = 'v'): Promise<void> {
    for (let hundred = 0; hundred < hundreds; hundred++) {
      const success = Array.from({ length: 100 }, (_, at) => {
        const key = bytesOf(prefix + String(hundred * 100 + at).padStart(5, '0'))
        return { request: { case: 'requestPut' as const, value: { key, value: bytesOf(value) } } }
      })
      await this.v3.call(KV.method.txn, { success })
    }
  }

  async grant(id: bigint, seconds: number): Promise<void> {
    await this.v3.call(Lease.method.leaseGrant, { ID: id, TTL: BigInt(seconds) })
  }

  async revoke(id: bigint): Promise<void> {
    await this.v3.call(Lease.method.leaseRevoke, { ID: id })
  }

  async leases(): Promise<bigint[]> {
    return (await this.v3.call(Lease.method.leaseLeases, {})).leases.map(({ ID }) => ID)
  }

  /** `secondsOf` is -1 for a lease that does not exist. */
  async secondsOf(id: bigint): Promise<number> {
    return Number((await this.v3.call(Lease.method.leaseTimeToLive, { ID: id })).TTL)
  }

  async kvs(prefix: string) {
    return (await this.v3.call(KV.method.range, prefixRange(prefix))).kvs
  }

  /** `lines` shows the keys of v3. A star marks one with a lease. */
  async lines(prefix: string): Promise<string[]> {
    return (await this.kvs(prefix)).map(kv => `${textOf(kv.key)}=${textOf(kv.value)}${kv.lease ? '*' : ''}`)
  }
}

/**
 * `relayTo` stands before a server, and holds back the first request that contains `word` until `meanwhile` is done.
 * That puts an event at an exact point of a copy. `cut` ends the relay.
 */
export async function relayTo(
  t: Test,
  { url }: Store,
  word: string,
  meanwhile: (cut: () => void) => Promise<unknown>,
): Promise<string> {
  const sockets: Socket[] = []
  let held: Promise<unknown> | undefined
  const cut = (): void => {
    relay.close()
    for (const socket of sockets) socket.destroy()
  }
  const relay = createServer({ noDelay: true }, socket => {
    const server = connect({ port: Number(new URL(url).port), host: new URL(url).hostname, noDelay: true })
    sockets.push(socket, server)
    for (const end of [socket, server]) end.on('error', () => undefined)
    server.pipe(socket)
    socket.on('data', async chunk => {
      if (chunk.includes(word)) held ??= meanwhile(cut)
      await held
      server.write(chunk)
    })
  })
  await once(relay.listen(0, '127.0.0.1'), 'listening')
  t.teardown(cut)
  return `http://127.0.0.1:${(relay.address() as AddressInfo).port}`
}
