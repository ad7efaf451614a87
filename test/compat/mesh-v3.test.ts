// The mesh's leases and flannel's configuration by the v3 API, reached with the settings of fleet or flannel.

import { execFile } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import { resolve } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { storeSentence } from '#lib/etcd/errors.ts'
import { networkDropIn } from '../../daemons/cloudinit/containerlinux/flannel.ts'
import { textIn } from '../../daemons/mesh/names/host/files.ts'
import { reasonOf } from '../../daemons/mesh/names/troubles.ts'
import { runFlanneld } from '../../daemons/mesh/network/host/flanneld.ts'
import { leaseKey } from '../../daemons/mesh/network/lease.ts'
import { Leases } from '../../daemons/mesh/network/leases.ts'
import { MESH_PREFIX, meshPool } from '../../daemons/mesh/network/pool.ts'
import { clusterAddresses, etcdMembersAt } from '../../daemons/mesh/units/host/cluster.ts'
import { connectStore } from '../../daemons/mesh/units/host/store.ts'
import { ownFolder, until } from '../etcd/lib/program.ts'
import { OriginalCluster } from '../lib/etcd/original.ts'
import { blockOf, keyOf, member } from '../lib/mesh-names.ts'
import { patience } from '../lib/pace.ts'
import { MockTools } from '../mesh/network-lib.ts'
import { onEachStore } from './lib/v3-stores.ts'

t.setTimeout(patience(300_000))

const POOL = meshPool('10.184.0.0/13')
const NETWORK = '/coreos.com/network'
const ATTEMPT_MS = 20_000

const claimOf = (n, more) => ({
  key: keyOf(n),
  address: member(n).address,
  saved: undefined,
  peers: [],
  ...more,
})
const leasesOf = keys => new Leases(keys, AbortSignal.timeout(ATTEMPT_MS))
const byFleet = endpoints => `FLEET_ETCD_SERVERS=${endpoints.join()} FLEET_ETCD_API=3`

/** Machine number `n`, whose fleet.service and flanneld.service have these variables. */
async function machineOf(t, n, fleet, flannel = '') {
  const [root, tools] = [await ownFolder(t), new MockTools(n)]
  tools.environments.set('fleet.service', fleet).set('flanneld.service', flannel)
  return { root, tools, tool: tools.tool, connect: () => connectStore(root, tools.tool) }
}

/** Repeats a task that etcd did not answer, as the keeper does. */
async function insist(task) {
  for (;;) {
    try {
      return await task()
    } catch (error) {
      if (!storeSentence(error)?.startsWith('etcd does not answer')) throw error
    }
  }
}

onEachStore(t, 'leases', async (t, { keys, disturbed }) => {
  const lease = (n, more) => insist(() => leasesOf(keys).acquire(POOL, claimOf(n, more), Math.random))
  const held = async () => {
    const { leases } = await leasesOf(keys).list(MESH_PREFIX)
    return leases.map(({ block, address, expires }) => `${block} ${address} ${expires}`).sort()
  }
  t.strictSame([await lease(1), await lease(2)], [blockOf(1), blockOf(2)])
  const { index } = await leasesOf(keys).list(MESH_PREFIX)
  t.equal(await lease(2, { saved: blockOf(2) }), blockOf(2))
  t.equal((await leasesOf(keys).list(MESH_PREFIX)).index, index, 'without a write')
  t.equal(await lease(2, { key: keyOf(9), peers: [member(2)] }), blockOf(2), 'after a lost disk')
  t.match(await leasesOf(keys).restore(MESH_PREFIX, blockOf(1), claimOf(4)), { address: member(1).address })

  await keys.set(leaseKey(MESH_PREFIX, blockOf(3)), `{"PublicIP":"${member(3).address}"}`, {
    ttlSeconds: 600,
  })
  t.ok((await held()).includes(`${blockOf(3)} ${member(3).address} true`))
  t.equal(await lease(3), blockOf(3))
  t.ok(
    (await held()).includes(`${blockOf(3)} ${member(3).address} false`),
    'an adopted lease expires no more',
  )
  for (const n of [1, 2, 3]) await leasesOf(keys).release(MESH_PREFIX, claimOf(n))
  t.strictSame(await held(), [])

  const got = []
  await disturbed(async () => {
    for (let first = 1; first <= 100; first += 20) {
      const wave = Array.from({ length: 20 }, (_, n) => first + n)
      await Promise.all(wave.map(async n => got.push(`${await lease(n)} ${member(n).address} false`)))
    }
  })
  t.strictSame(await held(), got.sort(), 'a hundred machines get a hundred blocks')
})

onEachStore(t, 'flannel without a secret', async (t, { endpoints, keys, disturbed }) => {
  const ending = new AbortController()
  const running = []
  const logged = []
  const start = m => {
    const ready = Promise.withResolvers()
    const options = { ...m, env: {}, log: line => logged.push(line), signal: ending.signal, retryMs: 20 }
    running.push(runFlanneld({ ...options, askDaemon: undefined, ready: ready.resolve }))
    return Promise.race([ready.promise, running.at(-1)])
  }
  const one = await machineOf(t, 1, byFleet(endpoints))
  const two = await machineOf(
    t,
    2,
    'FLEET_ETCD_API=2',
    `FLANNELD_ETCD_ENDPOINTS=${endpoints.join()} FLANNELD_ETCD_API=3`,
  )
  const three = await machineOf(t, 3, `FLEET_ETCD_SERVERS=${endpoints.join()}`, 'FLANNELD_ETCD_API=3')
  const hasTunnel = (m, n) =>
    m.tools.calls.some(call => call.includes(keyOf(n)) && call.includes(`10.1.${n}.0/24`))
  try {
    await disturbed(async () => {
      const first = start(one)
      await until('the wait', () => logged.includes(`no block: etcd has no ${NETWORK}/config`))
      await insist(() => keys.set(`${NETWORK}/config`, '{"Network":"10.1.0.0/16"}'))
      await first
      await start(two)
      await start(three)
      await until('all tunnels', () => hasTunnel(one, 2) && hasTunnel(one, 3) && hasTunnel(two, 3))
      const key = `${NETWORK}/subnets/10.1.1.0-24`
      const { createdIndex } = (await insist(() => keys.get(key, { quorum: true }))).node
      await insist(() => keys.delete(key))
      await until('a lost key', async () => (await keys.get(key)).node.createdIndex > createdIndex)
    })
    t.match(await textIn(`${three.root}/run/flannel/subnet.env`), 'FLANNEL_SUBNET=10.1.3.1/24\n')
  } finally {
    ending.abort()
    await Promise.all(running)
  }
})

onEachStore(t, 'the members of etcd and the machines of fleet', async (t, { endpoints, keys }) => {
  const { root, tool } = await machineOf(t, 1, byFleet(endpoints))
  const id = 'a'.repeat(32)
  await keys.set(`/_coreos.com/fleet/machines/${id}/object`, `{"ID":"${id}","PublicIP":"172.17.8.7"}`)
  t.strictSame(await clusterAddresses(root, tool), ['172.17.8.7'])
  t.match((await etcdMembersAt([new URL(endpoints[0]).hostname], root, tool)).join(), /^[0-9a-f]{1,16}$/)
})

t.test('TLS, a user with two prefixes, and wrong settings', async t => {
  const user = { username: 'mesh', password: 'pw', prefixes: [`${MESH_PREFIX}/`, `${NETWORK}/`] }
  const { endpoints, tlsPaths } = await OriginalCluster.start(t, { tls: true, user })
  const files = { CAFILE: tlsPaths.ca, CERTFILE: tlsPaths.cert, KEYFILE: tlsPaths.key }
  const outcome = async (program, API) => {
    const all = {
      ...files,
      SERVERS: endpoints[0],
      ENDPOINTS: endpoints[0],
      USERNAME: 'mesh',
      PASSWORD: 'pw',
      API,
    }
    const line = Object.entries(all)
      .map(([name, value]) => `${program}_ETCD_${name}=${value}`)
      .join(' ')
    const m = await (program === 'FLEET' ? machineOf(t, 1, line) : machineOf(t, 1, '', line))
    const { keys, close } = await m.connect()
    t.teardown(close)
    return (
      (await leasesOf(keys).flannelPool(NETWORK)) ??
      (await leasesOf(keys).acquire(POOL, claimOf(1), Math.random))
    )
  }
  for (const program of ['FLEET', 'FLANNELD']) {
    t.equal(await outcome(program, '3'), blockOf(1))
    t.equal(
      await outcome(program, '').catch(reasonOf),
      `etcd at ${endpoints[0]} does not serve the v2 API; set ${program}_ETCD_API to 3`,
    )
    t.equal(
      await outcome(program, 'v3').catch(reasonOf),
      `invalid value "v3" for ${program}_ETCD_API: use 2 or 3`,
    )
  }
})

t.test("a Container Linux Config writes flannel's configuration where the mesh reads it", async t => {
  const user = { username: 'mesh', password: 'pw', prefixes: [`${NETWORK}/`] }
  const { endpoints, tlsPaths } = await OriginalCluster.start(t, { tls: true, user })
  const files = { CAFILE: tlsPaths.ca, CERTFILE: tlsPaths.cert, KEYFILE: tlsPaths.key }
  const all = { ...files, ENDPOINTS: endpoints[0], USERNAME: 'mesh', PASSWORD: 'pw', API: '3' }
  const variables = Object.entries(all).map(([name, value]) => [`FLANNELD_ETCD_${name}`, value])
  const m = await machineOf(t, 1, '', variables.map(pair => pair.join('=')).join(' '))
  const etcdctl = resolve(import.meta.dirname, '../../daemons/etcdctl/main.ts')
  await writeFile(`${m.root}/etcdctl`, `#!/bin/sh\nexec '${process.execPath}' '${etcdctl}' "$@"\n`, {
    mode: 0o755,
  })
  // The two words as systemd reads them.
  const words = networkDropIn('{"Network":"10.1.0.0/16"}')
    .match(/"(?:[^"\\]|\\.)*"/g)
    .map(word => JSON.parse(word.replaceAll(/([$%])\1/g, '$1')))
  const env = { PATH: m.root, ...Object.fromEntries(variables) }
  t.equal((await promisify(execFile)('/bin/sh', ['-c', ...words], { env })).stdout, 'OK\n')
  const { keys, close } = await m.connect()
  t.teardown(close)
  t.equal((await leasesOf(keys).flannelPool(NETWORK)).network, '10.1.0.0/16')
})
