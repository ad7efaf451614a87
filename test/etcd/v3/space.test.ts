// A member runs out of quota, or of disk, and gets out again.

import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import t from 'tap'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { Lease } from '#lib/etcd/v3/generated/lease_pb.js'
import { Maintenance } from '#lib/etcd/v3/generated/maintenance_pb.js'
import type { V3Client } from '#lib/etcd/v3/host/client.ts'
import { bytesOf } from '#lib/etcd/v3/keys.ts'
import { ownAddress, until } from '../lib/program.ts'
import { get, outcomeOf, put, startOne } from './lib.ts'

const NO_SPACE = '8 etcdserver: mvcc: database space exceeded'
const PUTS_MAX = 400
const { alarm, defragment, status } = Maintenance.method

/** `fill` puts until it is refused, and returns the refusal. */
async function fill(client: V3Client): Promise<string> {
  let outcome = 'ok'
  for (let count = 0; count < PUTS_MAX && outcome === 'ok'; count++)
    outcome = await outcomeOf(put(client, 'large', new Uint8Array(200_000)))
  return outcome
}

async function deleteAndCompact(client: V3Client): Promise<void> {
  const { header } = await client.call(KV.method.deleteRange, { key: bytesOf('large') })
  await client.call(KV.method.compact, { revision: header!.revision, physical: true })
}

t.test('over the quota: compact, defragment, disarm', async t => {
  const metricsUrl = `http://${ownAddress()}:2381`
  const { client, place } = await startOne(t, [
    '--quota-backend-bytes=2000000',
    `--listen-metrics-urls=${metricsUrl}`,
  ])
  const probe = async (path: string) => {
    const answer = await fetch(metricsUrl + path)
    return `${answer.status} ${await answer.text()}`
  }
  await put(client, 'small', 'kept')
  t.equal(await fill(client), NO_SPACE)
  const raised = await until('the alarm', async () => (await client.call(alarm, {})).alarms[0])
  t.equal(await outcomeOf(put(client, 'small')), NO_SPACE)
  t.equal(await outcomeOf(client.call(Lease.method.leaseGrant, { TTL: 5n })), NO_SPACE)
  t.strictSame((await client.call(status, {})).errors, [`memberID:${raised.memberID} alarm:NOSPACE `])
  t.equal(await probe('/health'), '503 {"health":"false","reason":"ALARM NOSPACE"}\n')
  t.equal(await probe('/health?exclude=NOSPACE'), '200 {"health":"true"}')
  t.equal(await probe('/readyz'), '200 ok\n')
  t.equal(await probe('/v3/kv/range'), '404 404 page not found\n')
  t.equal(await place.set('/v2', 'goes on'), 201)

  await deleteAndCompact(client)
  await client.call(defragment, {})
  t.ok((await client.call(status, {})).dbSize < 500_000n)
  t.equal(await outcomeOf(put(client, 'next')), NO_SPACE, 'nothing ends the alarm by itself')
  await client.call(alarm, { action: 2, memberID: raised.memberID, alarm: raised.alarm })
  t.equal(await outcomeOf(put(client, 'next')), 'ok')
  t.equal(await get(client, 'small'), 'kept')

  await client.call(alarm, { action: 1, memberID: raised.memberID, alarm: 2 })
  t.match(await probe('/readyz'), /^503 .*\[-\]data_corruption failed: alarm activated: CORRUPT\n/s)
  t.equal(await probe('/livez'), '200 ok\n')
})

t.test('on a full disk reads, deletes and compactions go on', async t => {
  const { client, program } = await startOne(t)
  // As in test/cluster/lib/room.ts, a limit on the size of files stands in for the full disk.
  const limit = (bytes: string) =>
    promisify(execFile)('prlimit', ['--pid', String(program.pid), `--fsize=${bytes}:`])
  await put(client, 'small', 'kept')
  await limit(String(4 * 1024 * 1024))
  t.equal(await fill(client), NO_SPACE, program.log)
  t.equal(await get(client, 'small'), 'kept')
  t.equal(await outcomeOf(deleteAndCompact(client)), 'ok')
  t.equal(await get(client, 'large'), undefined)
  await limit('unlimited')
  await until('room for a put', () => put(client, 'next'))
})
