// Leases against the real store, in a time of its own.

import t from 'tap'
import { collide, encodeLease, leaseKey } from '../../daemons/mesh/network/lease.ts'
import { Leases } from '../../daemons/mesh/network/leases.ts'
import { flannelPool, MESH_PREFIX, meshPool } from '../../daemons/mesh/network/pool.ts'
import { VirtualClock } from '../fleet/lib/clock.ts'
import { FakeEtcd } from '../fleet/lib/etcd.ts'
import { blockOf, keyOf, member } from '../lib/mesh-names.ts'
import { Random } from '../lib/random.ts'

const POOL = meshPool('10.184.0.0/13')

function setUp(t, seed = 1) {
  const [clock, random] = [new VirtualClock(), new Random(seed)]
  const etcd = new FakeEtcd(clock, random.next)
  t.teardown(() => etcd.close())
  const { client, link } = etcd.connect('machines')
  const leases = new Leases(client.keys, new AbortController().signal)
  const pass = async work => {
    let isDone = false
    const settled = Promise.allSettled([work]).then(() => (isDone = true))
    await clock.until(() => isDone, 600_000, 100)
    await settled
    return await work
  }
  const claimOf = (n, more) => ({
    key: keyOf(n),
    address: member(n).address,
    saved: undefined,
    peers: [],
    ...more,
  })
  const acquire = (n, more, pool = POOL) => leases.acquire(pool, claimOf(n, more), random.next)
  const held = () => {
    const path = `${MESH_PREFIX}/subnets`
    return etcd.names(path).map(name => `${name} ${JSON.parse(etcd.peek(`${path}/${name}`)).PublicIP}`)
  }
  return {
    etcd,
    link,
    client,
    leases,
    random,
    pass,
    claimOf,
    acquire,
    held,
    lease: (...args) => pass(acquire(...args)),
  }
}

t.test('machines get the lowest free blocks, and their own again', async t => {
  const { etcd, lease, held } = setUp(t)
  t.strictSame([await lease(1), await lease(2)], ['10.184.8.0/21', '10.184.16.0/21'])
  t.equal(
    etcd.peek('/_orlop/mesh/subnets/10.184.8.0-21'),
    `{"PublicIP":"172.17.8.101","BackendType":"wireguard","BackendData":{"PublicKey":"${keyOf(1)}"}}`,
  )
  const { index } = etcd
  t.equal(await lease(2, { saved: blockOf(2) }), blockOf(2))
  t.equal(etcd.index, index, 'without a write')
  t.equal(await lease(2, { key: keyOf(9), peers: [member(2)] }), blockOf(2), 'after a lost disk')
  t.match(etcd.peek(leaseKey(MESH_PREFIX, blockOf(2))), keyOf(9))
  t.equal(await lease(1, { address: '172.17.8.50' }), blockOf(1), 'at a new address')
  t.strictSame(held(), ['10.184.16.0-21 172.17.8.102', '10.184.8.0-21 172.17.8.50'])
})

t.test('a hundred machines at once get a hundred blocks', async t => {
  const { etcd, pass, acquire, held } = setUp(t)
  const blocks = await pass(Promise.all(Array.from({ length: 100 }, (_, n) => acquire(n))))
  t.strictSame(held(), blocks.map((block, n) => `${block.replace('/', '-')} ${member(n).address}`).sort())
  t.ok(etcd.requests.get('machines') < 1_200, `${etcd.requests.get('machines')} requests`)
})

t.test('lost answers and an etcd that comes and goes leak no block', async t => {
  for (let seed = 1; seed <= 3; seed++) {
    const { etcd, link, random, pass, acquire, held } = setUp(t, seed)
    link.loss = 0.4
    etcd.slowMs = 30
    const insist = async n => {
      for (;;) {
        const block = await acquire(n).catch(() => undefined)
        etcd.isDown = block === undefined && random.below(4) === 0
        if (block !== undefined) return `${block.replace('/', '-')} ${member(n).address}`
      }
    }
    const got = await pass(Promise.all(Array.from({ length: 8 }, (_, n) => insist(n))))
    t.strictSame(held(), got.sort())
    t.ok(etcd.lostAnswers > 0)
  }
})

t.test('a lost key', async t => {
  const { etcd, leases, pass, claimOf, lease, held } = setUp(t)
  await lease(1)
  await lease(2)
  etcd.wipe()
  t.equal(await lease(3, { peers: [member(1), member(2)] }), blockOf(3), 'the roster keeps their blocks')
  t.equal(await lease(2, { saved: blockOf(2) }), blockOf(2))
  t.equal(await pass(leases.restore(MESH_PREFIX, blockOf(1), claimOf(1))), undefined)
  t.strictSame(held(), [
    '10.184.16.0-21 172.17.8.102',
    '10.184.24.0-21 172.17.8.103',
    '10.184.8.0-21 172.17.8.101',
  ])
  t.match(await pass(leases.restore(MESH_PREFIX, blockOf(1), claimOf(4))), { address: '172.17.8.101' })
})

t.test('two owners of one block part, whoever has the key and whoever starts Docker first', async t => {
  const outcomes = []
  for (const holder of [0, 1, 2]) {
    // The one with the higher address is told to restart Docker, and that must be enough.
    for (const order of [[2], [1, 2], [2, 1]]) {
      const { etcd, leases, pass, claimOf, lease, held } = setUp(t)
      const blocks = { 1: blockOf(1), 2: blockOf(1) }
      if (holder > 0) etcd.write(leaseKey(MESH_PREFIX, blockOf(1)), encodeLease(member(holder)))
      for (const n of order) {
        const more = { saved: blocks[n], peers: [member(3 - n, { block: blocks[3 - n] })] }
        blocks[n] = await lease(n, more)
        await pass(leases.restore(MESH_PREFIX, blocks[n], claimOf(n, more)))
      }
      await pass(leases.restore(MESH_PREFIX, blocks[1], claimOf(1)))
      outcomes.push([collide(blocks[1], blocks[2]), held().length])
    }
  }
  t.strictSame(outcomes, Array(9).fill([false, 2]))
})

t.test('an address that went from one machine to another takes no block along', async t => {
  const { leases, pass, lease, held } = setUp(t)
  await lease(1)
  const moved = member(1, { address: '172.17.8.50', addresses: ['172.17.8.50'] })
  const owner = { key: keyOf(2), address: member(1).address, peers: [moved] }
  t.equal(await lease(2, owner), blockOf(2))
  await pass(leases.release(MESH_PREFIX, owner))
  t.strictSame(held(), ['10.184.8.0-21 172.17.8.101'])
})

t.test('a block that has left the range, blocks of another size, and a full range', async t => {
  const { etcd, client, pass, lease } = setUp(t)
  const poolOf = config => flannelPool(JSON.stringify({ Network: '10.1.0.0/21', ...config }), '/n')
  t.equal(await lease(1, { saved: blockOf(1) }, poolOf({})), '10.1.1.0/24')
  const theirs = '{"PublicIP":"172.17.8.102","BackendType":"vxlan"}'
  await pass(client.keys.set('/n/subnets/10.1.2.0-24', theirs, { ttlSeconds: 86_400 }))
  etcd.write('/n/subnets/10.1.5.0-24', 'junk')
  etcd.write('/n/subnets/junk', '')
  t.equal(await lease(3, {}, poolOf({ SubnetLen: 23 })), '10.1.6.0/23')
  await t.rejects(lease(4, {}, poolOf({ SubnetLen: 23 })), { message: 'no block of 10.1.0.0/21 is free' })
  t.equal(await lease(2, {}, poolOf({})), '10.1.2.0/24', 'the lease of the original flanneld')
  t.equal(etcd.lifeOf('/n/subnets/10.1.2.0-24'), Number.POSITIVE_INFINITY)
  const peers = [member(9, { block: null, addresses: ['10.1.3.7'] })]
  t.equal(await lease(5, { peers }, poolOf({})), '10.1.4.0/24', "no block has a member's address")
})
