import t from 'tap'
import { UserError } from '#lib/errors.ts'
import { damaged, keyOf } from '../../../test/lib/mesh-names.ts'
import { Random } from '../../../test/lib/random.ts'
import { contains, isNetwork } from '../core/address.ts'
import { decodePeers } from './flannel.ts'
import { decodeHolding, encodeHolding } from './holding.ts'
import { collide, decodeLease, encodeLease } from './lease.ts'
import { checkOverlap, flannelPool, freeBlocks, hasBlock, meshPool } from './pool.ts'
import { decodeSeen } from './sets.ts'

const PREFIX = '/coreos.com/network'
const poolOf = config => flannelPool(JSON.stringify(config), PREFIX)

function shapeOf(pool) {
  const blocks = [...freeBlocks(pool, [])]
  return [blocks.length, blocks[0], blocks.at(-1), pool.flannelPort].join(' ').trim()
}

t.test('pools', async t => {
  t.equal(shapeOf(meshPool('10.184.0.0/13')), '255 10.184.8.0/21 10.191.248.0/21')
  t.equal(shapeOf(meshPool('10.184.0.0/22')), '0')
  for (const [config, shape] of [
    [{ Network: '10.1.0.0/16' }, '255 10.1.1.0/24 10.1.255.0/24 8285'],
    [{ network: '10.1.2.3/16', backend: { type: 'vxlan' } }, '255 10.1.1.0/24 10.1.255.0/24 8472'],
    [{ Network: '10.1.0.0/24', Backend: { Type: 'host-gw' } }, '3 10.1.0.64/26 10.1.0.192/26 51820'],
    [
      { Network: '10.1.0.0/16', SubnetMin: '10.1.0.0', Backend: { Port: 7890 } },
      '256 10.1.0.0/24 10.1.255.0/24 7890',
    ],
    [
      { Network: '10.0.0.0/8', SubnetLen: 20, SubnetMin: '10.10.0.0', SubnetMax: '10.99.0.0' },
      '1425 10.10.0.0/20 10.99.0.0/20 8285',
    ],
  ])
    t.equal(shapeOf(poolOf(config)), shape)
})

t.test('an invalid configuration', async t => {
  for (const [field, more] of [
    ['Network', { Network: undefined }],
    ['Network', { Network: '127.0.0.0/8' }],
    ['Network', { Network: '0.0.0.0/0' }],
    ['SubnetLen', { SubnetLen: 16 }],
    ['SubnetLen', { SubnetLen: '24' }],
    ['SubnetMin', { SubnetMin: '10.2.0.0' }],
    ['SubnetMin', { SubnetMin: '10.1.1.1' }],
    ['SubnetMax', { SubnetMin: '10.1.9.0', SubnetMax: '10.1.8.0' }],
    ['Backend.Type', { Backend: { Type: 1 } }],
    ['Backend.Port', { Backend: { Port: 65536 } }],
  ])
    t.throws(() => poolOf({ Network: '10.1.0.0/16', ...more }), {
      message: `${PREFIX}/config: invalid ${field}`,
    })
  t.throws(() => flannelPool('{Network: 1}', PREFIX), { message: `${PREFIX}/config: invalid JSON` })
})

t.test('the free blocks are those that overlap nothing', async t => {
  const random = new Random(1)
  const pool = poolOf({ Network: '10.1.0.0/20', SubnetMax: '10.1.13.0' })
  const all = [...freeBlocks(pool, [])]
  const [found, wanted] = [[], []]
  for (let round = 0; round < 200; round++) {
    const taken = Array.from({ length: random.below(8) }, () =>
      random.pick([
        `10.1.${random.below(20)}.0/24`,
        `10.1.${random.below(5) * 4}.0/22`,
        `10.${random.below(3)}.${random.below(16)}.9`,
      ]),
    )
    found.push([...freeBlocks(pool, taken)].join())
    wanted.push(all.filter(block => !taken.some(other => collide(block, other))).join())
  }
  t.strictSame(found, wanted)
})

t.test('a range that hides a network of the machine is refused', async t => {
  const pool = meshPool('10.184.0.0/13')
  const card = (name, address) => ({ cards: [{ name, addresses: [address] }], routes: [] })
  const route = (card, to) => ({ cards: [], routes: [{ card, to }] })
  t.throws(() => checkOverlap(pool, card('eth1', '10.0.0.5/8')), {
    message: 'the range 10.184.0.0/13 overlaps the address 10.0.0.5/8 of eth1',
    hint: 'set another coreos.mesh.range on all machines',
  })
  t.throws(() => checkOverlap(pool, route('tun0', '10.190.0.0/16')), {
    message: 'the route 10.190.0.0/16 of tun0',
  })
  t.throws(() => checkOverlap(pool, card('br-lan', '10.184.9.1/24')), { message: 'of br-lan' })
  for (const local of [
    card('eth0', '10.0.2.15/24'),
    card('docker0', '10.184.8.1/24'),
    route('br-0123456789ab', '10.184.9.0/26'),
    route('eth0', '0.0.0.0/0'),
    route('tun0', '0.0.0.0/1'),
    { ...card('shop0', '10.184.9.1/26'), held: '10.184.8.0/21' },
  ])
    t.doesNotThrow(() => checkOverlap(pool, local))
  t.doesNotThrow(() =>
    checkOverlap(poolOf({ Network: '10.0.0.0/8', SubnetMin: '10.10.0.0' }), card('eth0', '10.0.2.15/24')),
  )
})

t.test('damaged configurations, leases and files give nothing unchecked', async t => {
  const random = new Random(2)
  const config = {
    Network: '10.1.0.0/16',
    SubnetLen: 24,
    SubnetMin: '10.1.2.0',
    SubnetMax: '10.1.9.0',
    Backend: { Type: 'udp', Port: 1 },
  }
  const owner = { key: keyOf(1), address: '172.17.8.101' }
  const block = '10.1.2.0/24'
  const holding = { block, network: '10.1.0.0/16', prefix: PREFIX, flannelPort: 8285, masquerades: true }
  t.strictSame(decodeHolding(encodeHolding(holding)), holding)
  const text = value => JSON.stringify(damaged(value, random))
  const words = new Set()
  let pools = 0
  for (let round = 0; round < 2_000; round++) {
    try {
      const pool = flannelPool(text(config), PREFIX)
      const [first] = freeBlocks(pool, [])
      if (!isNetwork(first) || !hasBlock(pool, first) || !contains(pool.network, first))
        t.fail(`round ${round}`)
      pools++
    } catch (error) {
      if (!(error instanceof UserError)) throw error
    }
    const key = `${PREFIX}/subnets/${damaged('10.1.2.0-24', random)}`
    const lease = decodeLease({ key, value: text(JSON.parse(encodeLease(owner))), modifiedIndex: 1 })
    const held = decodeHolding(text({ format: 1, ...holding }))
    const [peer] = decodePeers(text({ format: 1, peers: [{ ...owner, block }] }))
    const seen = decodeSeen(text({ blocks: [block], networks: { a: { bridge: block } } }))
    const leased = [lease, peer].flatMap(one => [one?.block, one?.key, one?.address])
    for (const word of [...leased, held?.block, held?.network, ...seen.blocks, seen.networks.a?.bridge])
      words.add(word ?? block)
  }
  t.ok(pools > 100 && words.size > 20, `${pools} pools, ${words.size} words`)
  t.strictSame(
    [...words].filter(word => !/^(\d+\.){3}\d+(\/\d+)?$|^[\w+/]{43}=$/.test(word)),
    [],
  )
})
