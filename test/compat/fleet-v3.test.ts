// The fleet daemons run on the v3 API here: of our etcd, and of three members of the original that lack v2, compact all
// the time, and lose their leader every few seconds.

import t, { type Test } from 'tap'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { Lease } from '#lib/etcd/v3/generated/lease_pb.js'
import { V3Client } from '#lib/etcd/v3/host/client.ts'
import { prefixRange, textOf } from '#lib/etcd/v3/keys.ts'
import { Keys } from '#lib/fleet/registry/keys.ts'
import { LiveFleet, until } from '../fleet/lib/live.ts'
import { type LiveStore, startMember, startOriginals } from '../fleet/lib/stores.ts'
import { patience } from '../lib/pace.ts'

const UNIT = '[Service]\nExecStart=/bin/sleep 1000\n'
const FILES = { 'u@.service': UNIT, 'g.service': `${UNIT}\n[X-Fleet]\nGlobal=true\n` }
const KEYS = new Keys('/_coreos.com/fleet/')
/** A machine must outlast an election of etcd. */
const TTL_MS = patience(6_000)
/** A new leader of etcd gives every lease its whole time again, so a death is seen only between two changes. */
const LEADER_MS = 2 * TTL_MS
const WAIT_MS = 90_000
const STORES: Record<string, () => Promise<LiveStore>> = {
  ours: () => startMember(3),
  original: () => startOriginals({ leaderMs: LEADER_MS }),
}

t.setTimeout(patience(600_000))

for (const [name, start] of Object.entries(STORES)) {
  t.test(name, { timeout: patience(300_000) }, async t => {
    const f = await LiveFleet.open({ store: await start(), ttlMs: TTL_MS })
    const client = new V3Client({ endpoints: f.store.endpoints, timeoutMs: patience(30_000) })
    t.teardown(async () => {
      client.close()
      await f.close()
    })
    for (const letter of ['a', 'b', 'c']) await f.add(letter)
    await insist(f, 'start', 'u@1', 'u@2', 'u@3', 'u@4', 'u@5', 'u@6', 'g')
    await until(() => `${running(f)}` === '3,3,3', WAIT_MS)
    await shareLeases(t, f, client)
    await loseLease(t, f, client)
    await loseMachine(t, f, client)
    await insist(f, 'destroy', 'g', 'u@1', 'u@2', 'u@3', 'u@4', 'u@5', 'u@6')
    await until(() => `${running(f).slice(0, 2)}` === '0,0', WAIT_MS)
    t.pass('the last unit stops like the others')
    await loseRegistry(t, f, client)
  })
}

async function shareLeases(t: Test, f: LiveFleet, client: V3Client): Promise<void> {
  // Each machine has its object, three states, and the heartbeats of the two units that are not global.
  await until(async () => `${await sizesOfLeases(f, client)}` === '6,6,6', WAIT_MS)
  const before = await listLeased(client)
  const starts = startsOf(f)
  await new Promise(resolve => setTimeout(resolve, LEADER_MS + TTL_MS))
  t.strictSame(await listLeased(client), before, 'an idle machine writes nothing, and loses nothing')
  t.strictSame(startsOf(f), starts)
  t.equal(before.length, 18, 'there are no other keys with a lease, such as state/')
}

async function loseLease(t: Test, f: LiveFleet, client: V3Client): Promise<void> {
  const { id, systemd } = f.machines[1]!
  const objectOf = async () => (await listLeased(client)).find(({ key }) => key === KEYS.machineObject(id))
  const { lease } = (await objectOf())!
  await until(async () => {
    await client.call(Lease.method.leaseRevoke, { ID: lease }).catch(() => undefined)
    return (await objectOf())?.lease !== lease
  })
  // The engine may move units in the moment without a heartbeat.
  const isWhole = async (): Promise<boolean> => {
    const [sizes, counts] = [await sizesOfLeases(f, client), running(f)]
    return counts.reduce((a, b) => a + b) === 9 && sizes.every((size, at) => size === 2 * counts[at]!)
  }
  await until(isWhole, WAIT_MS)
  t.equal(systemd.starts.get('g.service'), 1, 'after a lost lease all keys are rewritten')
}

async function loseMachine(t: Test, f: LiveFleet, client: V3Client): Promise<void> {
  const { id, node } = f.machines[2]!
  await node.kill()
  await until(() => running(f)[0]! + running(f)[1]! === 8, WAIT_MS)
  const left = (await listLeased(client)).filter(({ key, value }) => key.includes(id) || value === id)
  t.strictSame(left, [], "a lost machine's keys go with its heartbeat, and its units run elsewhere")
}

async function loseRegistry(t: Test, f: LiveFleet, client: V3Client): Promise<void> {
  await insist(f, 'start', 'u@7', 'u@8')
  await until(() => `${running(f).slice(0, 2)}` === '1,1', WAIT_MS)
  await client.call(KV.method.deleteRange, prefixRange(`${KEYS.prefix}/`), { isRepeatable: true })
  await until(() => f.machines.slice(0, 2).every(({ node }) => node.jobs.isWiped), WAIT_MS)
  // By the time that the machines have published their states again, their agents have had a round.
  await until(async () => `${(await sizesOfLeases(f, client)).slice(0, 2)}` === '2,2', WAIT_MS)
  t.strictSame(running(f).slice(0, 2), [1, 1], 'a registry that is deleted as a whole stops nothing')
}

/** `insist` repeats a command, as a user does when it fails during an election. */
async function insist(f: LiveFleet, ...words: string[]): Promise<void> {
  await until(async () => (await f.fleetctl(words, { files: FILES, driver: 'etcd' })).status === 0, WAIT_MS)
}

function running(f: LiveFleet): number[] {
  return f.machines.map(({ systemd }) => systemd.running.length)
}

function startsOf(f: LiveFleet): [string, number][][] {
  return f.machines.map(({ systemd }) => [...systemd.starts])
}

/** `listLeased` returns the registry's keys with a lease, but for that of the engines. */
async function listLeased(client: V3Client) {
  const { kvs } = await client.call(KV.method.range, prefixRange(`${KEYS.prefix}/`))
  return kvs
    .map(({ key, value, lease, modRevision }) => ({
      key: textOf(key),
      value: textOf(value),
      lease,
      modRevision,
    }))
    .filter(({ key, lease }) => lease !== 0n && key !== KEYS.lease)
}

/** `sizesOfLeases` counts the keys that share the lease of each machine. */
async function sizesOfLeases(f: LiveFleet, client: V3Client): Promise<number[]> {
  const all = await listLeased(client)
  return f.machines.map(({ id }) => {
    const own = all.find(({ key }) => key === KEYS.machineObject(id))?.lease
    return all.filter(({ lease }) => lease === own).length
  })
}
