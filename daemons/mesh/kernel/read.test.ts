import t from 'tap'
import { UserError } from '#lib/errors.ts'
import { Random } from '../../../test/lib/random.ts'
import { defaultSource, tunnelMtu } from './cards.ts'
import { changes } from './changes.ts'
import { NOTHING } from './config.ts'
import { countRules, parseAddressSet, parseCards, parseDevice, parseRoutes, parseRules } from './read.ts'

const [PRIVATE, OWN, PEER, GUEST] = [1, 2, 3, 4].map(byte => Buffer.alloc(32, byte).toString('base64'))
const DUMP = `${PRIVATE}\t${OWN}\t2382\toff
${PEER}\t(none)\t192.0.2.2:2382\t192.0.2.2/32,10.184.16.0/21\t1800000000\t92\t180\t25
${GUEST}\t(none)\t(none)\t(none)\t0\t0\t0\toff
`
const cardOf = (ifname, mtu, local) => ({
  ifname,
  flags: ['UP'],
  mtu,
  addr_info: [
    { local, prefixlen: 24 },
    { local: 'fe80::1', prefixlen: 64 },
  ],
})
const CARDS = JSON.stringify([
  cardOf('eth0', 1460, '10.0.2.15'),
  cardOf('eth1', 1450, '192.0.2.1'),
  cardOf('shop', 1370, '10.184.9.1'),
])
const ROUTES = JSON.stringify([
  { dst: 'default', gateway: '10.0.2.2', dev: 'eth0' },
  { dst: '192.0.2.2', dev: 'mesh0', table: '2382', prefsrc: '192.0.2.1' },
  { dst: '192.0.2.9', dev: 'eth1', table: '2382' },
  { type: '2', dst: '192.0.2.1', dev: 'mesh0', table: '255', prefsrc: '192.0.2.1' },
])
const RULES = JSON.stringify([
  { priority: 2380, src: 'all', table: '2383' },
  { priority: 2380, src: '10.0.0.0', srclen: 8, table: '2383' },
  { priority: 2381, src: 'all', fwmark: '0x10', fwmask: '0x10', goto: 2383 },
  { priority: 2381, src: 'all', fwmark: '0x1', fwmask: '0x1', goto: 2383 },
  {
    priority: 2381,
    src: 'all',
    iif: 'lo',
    ipproto: 'ipproto-17',
    sport: 22,
    sport_mask: '0xffff',
    goto: 2383,
  },
  { priority: 2381, src: 'all', ipproto: 'tcp', dport: 22, goto: 2383 },
  { priority: 100, src: 'all', ipproto: 'tcp', dport: 22, goto: 2383 },
  { priority: 2383, src: 'all', nop: null },
  { priority: 32766, src: 'all', table: '254' },
])
const NFT = JSON.stringify({
  nftables: [
    { metainfo: {} },
    { set: { name: 'strangers', elem: [{ elem: { val: '192.0.2.50', expires: 599 } }, '192.0.2.5'] } },
    { chain: { name: 'shut' } },
    { chain: { name: 'input' } },
    { rule: { chain: 'input' } },
  ],
})

t.test('the dump of WireGuard, without the private key', async t => {
  t.strictSame(parseDevice(DUMP), {
    key: OWN,
    port: 2382,
    tunnels: [
      {
        key: PEER,
        allowedIps: ['10.184.16.0/21', '192.0.2.2/32'],
        endpoint: '192.0.2.2:2382',
        keepaliveSeconds: 25,
        handshakeAt: 1_800_000_000,
      },
      { key: GUEST, allowedIps: [], endpoint: undefined, keepaliveSeconds: 0, handshakeAt: 0 },
    ],
  })
  t.strictSame(parseDevice('(none)\t(none)\t0\toff\n'), { key: '', port: 0, tunnels: [] })
})

t.test("routes and rules of others are not the mesh's", async t => {
  t.strictSame(parseRoutes(ROUTES).mesh, [{ to: '192.0.2.2/32', table: 2382, source: '192.0.2.1' }])
  t.strictSame(parseRules(RULES), [
    'pref 2380 lookup 2383',
    'pref 2381 fwmark 0x10/0x10 goto 2383',
    'pref 2381 iif lo ipproto 17 sport 22 goto 2383',
    'pref 2381 ipproto 6 dport 22 goto 2383',
    'pref 2383 nop',
  ])
})

t.test('sets and chains', async t => {
  t.strictSame(parseAddressSet(NFT), ['192.0.2.5', '192.0.2.50'])
  t.strictSame(
    [...countRules(NFT)],
    [
      ['shut', 0],
      ['input', 1],
    ],
  )
})

t.test('the MTU and the address follow the cards that lead to other machines', async t => {
  const [cards, { main }] = [parseCards(CARDS), parseRoutes(ROUTES)]
  t.strictSame(
    [tunnelMtu(cards, main, ['192.0.2.1']), tunnelMtu(cards, main, []), tunnelMtu(cards, [], [])],
    [1370, 1380, 1420],
  )
  t.strictSame([defaultSource(cards, main), defaultSource(cards, [])], ['10.0.2.15', undefined])
})

t.test('damaged output is refused or skipped, and never makes a strange command', async t => {
  const random = new Random(1)
  const empty = { ...NOTHING, link: { isUp: true, hasKey: true, mtu: 1420, port: 2382, addresses: [] } }
  const readers = [
    [DUMP, text => ({ tunnels: parseDevice(text).tunnels })],
    [ROUTES, text => ({ routes: parseRoutes(text).mesh })],
    [RULES, text => ({ rules: parseRules(text) })],
    [
      CARDS,
      text => ({ link: { ...empty.link, addresses: parseCards(text).flatMap(card => card.addresses) } }),
    ],
    [NFT, text => ({ found: [countRules(text), parseAddressSet(text)] })],
  ]
  const values = ['null', '7', '-1', '1e99', '[]', '{}', '[null]', '"a\\nb"', '";"', '\t', '']
  const problems = []
  for (let round = 0; round < 3000; round++) {
    const [whole, read] = random.pick(readers)
    const { index, 0: word } = random.pick([...whole.matchAll(/"[^"]*"|[^\s",:{}[\]]+|\[[^[\]]*\]/g)])
    const text = whole.slice(0, index) + random.pick(values) + whole.slice(index + word.length)
    try {
      changes({ ...empty, ...read(text) }, empty, { keyFile: 'key' })
    } catch (error) {
      if (!(error instanceof UserError)) problems.push(`${error}: ${text}`)
    }
  }
  t.strictSame(problems.slice(0, 3), [])
})
