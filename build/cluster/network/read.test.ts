import t from 'tap'
import { readNetwork } from './read.ts'

const mac = (n: number) => `02:00:00:00:00:0${n}`
const at = (cidr: string, more = {}) => ({
  local: cidr.split('/')[0],
  prefixlen: Number(cidr.split('/')[1]),
  scope: 'global',
  ...more,
})
const lease = (cidr: string) => at(cidr, { dynamic: true })
const link = (ifname: string, n: number, addr_info: object[] = [], more = {}) => ({
  ifname,
  flags: ['UP'],
  mtu: 1500,
  link_type: 'ether',
  address: mac(n),
  addr_info,
  ...more,
})
const kind = (info_kind: string, info_data = {}) => ({ linkinfo: { info_kind, info_data } })
const via = (dst: string, gateway: string, dev = 'eth0', more = {}) => ({ dst, gateway, dev, ...more })
const near = (dst: string, dev = 'eth0', more = {}) => ({ dst, dev, protocol: 'kernel', ...more })
const DHCP = { protocol: 'dhcp', metric: 100 }
const PUBLIC = link('eth0', 1, [at('203.0.113.5/24')])
const ROUTES = [via('default', '203.0.113.1'), near('203.0.113.0/24')]

function read(given: Record<string, unknown>) {
  const all = { links: [PUBLIC], routes4: ROUTES, resolver: 'nameserver 192.0.2.53\n', ...given }
  return readNetwork(
    Object.fromEntries(
      Object.entries(all).map(([name, value]) => [
        name,
        typeof value === 'string' ? value : JSON.stringify(value),
      ]),
    ),
  )
}

/** The whole of each file, with a section on each line. */
const shown = ({ files }: ReturnType<typeof read>) =>
  files.flatMap(({ name, content }) => [
    name,
    ...content
      .replace(/^#.*\n/, '')
      .trim()
      .split('\n\n')
      .map(section => section.replaceAll('\n', ' ')),
  ])
const card = (n: number, more = '') => [
  `00-card-02000000000${n}.network`,
  `[Match] PermanentMACAddress=${mac(n)}${more}`,
]
const ASKS = '[DHCPv4] ClientIdentifier=mac UseDomains=yes'
const PLAIN = [
  ...card(1),
  '[Network] IPv6AcceptRA=no Address=203.0.113.5/24 DNS=192.0.2.53',
  '[Route] Destination=0.0.0.0/0 Gateway=203.0.113.1',
]

t.test("Hetzner's cloud: a /32 by DHCP, static IPv6, a private network, and resolved", async t => {
  const network = read({
    links: [
      link('eth0', 1, [lease('203.0.113.5/32'), at('2001:db8::1/64'), at('fe80::2/64')]),
      link('ens10', 2, [lease('10.0.0.2/32')], { mtu: 1450 }),
    ],
    routes4: [
      via('default', '172.31.1.1', 'eth0', DHCP),
      via('10.0.0.0/16', '10.0.0.1', 'ens10', DHCP),
      near('172.31.1.1', 'eth0', DHCP),
    ],
    routes6: [near('2001:db8::/64'), near('fe80::/64'), via('default', 'fe80::1', 'eth0', { metric: 1024 })],
    resolver: 'nameserver 127.0.0.53\nsearch .\n',
    upstream: '# nameserver 192.0.2.1\nnameserver 2001:db8:1::53\nnameserver 10.0.0.53\n',
  })
  t.strictSame(shown(network), [
    ...card(1),
    '[Network] DHCP=ipv4 IPv6AcceptRA=no Address=2001:db8::1/64 DNS=2001:db8:1::53',
    `${ASKS} UseMTU=yes RequestAddress=203.0.113.5 RouteMetric=100`,
    '[Route] Destination=::/0 Gateway=fe80::1',
    ...card(2),
    '[Link] MTUBytes=1450',
    '[Network] DHCP=ipv4 IPv6AcceptRA=no DNS=10.0.0.53',
    `${ASKS} RequestAddress=10.0.0.2 UseGateway=no RouteMetric=2048`,
  ])
  t.strictSame(
    { ...network, files: [] },
    {
      files: [],
      refusals: [],
      warnings: ['203.0.113.5', '10.0.0.2'].map(
        address => `${address} comes from DHCP, and must be fixed at the provider`,
      ),
      keeps: ['203.0.113.5/32 by DHCP', '2001:db8::1/64 via fe80::1', '10.0.0.2/32 by DHCP'],
      source: '203.0.113.5',
      addresses: [
        { address: '203.0.113.5', bits: 32, reaches: ['203.0.113.5/32', '172.31.1.1/32'] },
        { address: '10.0.0.2', bits: 32, reaches: ['10.0.0.2/32', '10.0.0.0/16'] },
      ],
      cards: ['eth0', 'ens10'],
    },
  )
})

t.test("Hetzner's dedicated server: a peer, a vSwitch and an unused card", async t => {
  const network = read({
    links: [
      link('eth0', 1, [at('203.0.113.5/32', { address: '203.0.113.1' })]),
      link('eth1', 2, [], { flags: [] }),
      link('eth0.4000', 1, [at('10.1.0.2/24')], {
        link: 'eth0',
        mtu: 1400,
        ...kind('vlan', { id: 4000, protocol: '802.1Q' }),
      }),
    ],
    routes4: [via('default', '203.0.113.1'), near('203.0.113.1'), near('10.1.0.0/24', 'eth0.4000')],
  })
  t.strictSame(shown(network), [
    ...card(1),
    '[Network] IPv6AcceptRA=no Address=203.0.113.5/32 DNS=192.0.2.53 VLAN=vlan4000',
    '[Route] Destination=203.0.113.1/32',
    '[Route] Destination=0.0.0.0/0 Gateway=203.0.113.1 GatewayOnLink=yes',
    ...['00-vlan4000.netdev', '[NetDev] Name=vlan4000 Kind=vlan', '[VLAN] Id=4000'],
    ...[
      '00-vlan4000.network',
      '[Match] Name=vlan4000',
      '[Link] MTUBytes=1400',
      '[Network] IPv6AcceptRA=no Address=10.1.0.2/24',
    ],
    ...['80-unused.network', `[Match] PermanentMACAddress=${mac(2)}`, '[Link] Unmanaged=yes'],
  ])
  t.strictSame([network.refusals, network.cards], [[], ['eth0']])
})

t.test("a subnet behind the gateway, a card with another address, and OVH's IPv6 gateway", async t => {
  const network = read({
    links: [link('eth0', 9, [at('203.0.113.5/26'), at('2001:db8::1/128')], { permaddr: mac(1) })],
    routes4: [via('default', '203.0.113.1'), via('203.0.113.0/26', '203.0.113.1'), near('203.0.113.0/26')],
    routes6: [via('default', '2001:db8:0:ff:ff:ff:ff:ff', 'eth0', { metric: 1 })],
  })
  t.strictSame(shown(network), [
    ...card(1),
    `[Link] MACAddress=${mac(9)}`,
    '[Network] IPv6AcceptRA=no Address=2001:db8::1/128 DNS=192.0.2.53',
    '[Address] Address=203.0.113.5/26 AddPrefixRoute=no',
    '[Route] Destination=0.0.0.0/0 Gateway=203.0.113.1 GatewayOnLink=yes',
    '[Route] Destination=203.0.113.0/26 Gateway=203.0.113.1 GatewayOnLink=yes',
    '[Route] Destination=::/0 Gateway=2001:db8:0:ff:ff:ff:ff:ff GatewayOnLink=yes Metric=1',
  ])
})

t.test('DigitalOcean: the anchor address does not become the source', async t => {
  const network = read({
    links: [link('eth0', 1, [at('10.17.0.5/16'), at('203.0.113.5/24')])],
    routes4: [...ROUTES, near('10.17.0.0/16')],
  })
  t.strictSame(shown(network), [
    ...card(1),
    '[Network] IPv6AcceptRA=no Address=10.17.0.5/16 Address=203.0.113.5/24 DNS=192.0.2.53',
    '[Route] Destination=0.0.0.0/0 Gateway=203.0.113.1 PreferredSource=203.0.113.5',
  ])
  t.strictSame(network.addresses[0], {
    address: '10.17.0.5',
    bits: 16,
    reaches: ['10.17.0.0/16', '203.0.113.0/24'],
  })
})

t.test('AWS: DHCPv6, two default routes of one metric, and a rule for each card', async t => {
  const network = read({
    links: [
      link('ens5', 1, [lease('172.31.0.5/20'), lease('2001:db8::5/128')], { mtu: 9001 }),
      link('ens6', 2, [lease('172.31.0.6/20')]),
    ],
    routes4: ['ens5', 'ens6'].flatMap((dev, n) => [
      via('default', '172.31.0.1', dev, { table: `10${n}` }),
      via('default', '172.31.0.1', dev, { ...DHCP, metric: 1024 }),
    ]),
    routes6: [via('default', 'fe80::1', 'ens5', { protocol: 'ra' })],
    rules4: [
      { src: '172.31.0.5', table: '100' },
      { src: '172.31.0.6', table: '101' },
      { src: 'all', table: 'main' },
    ],
    resolver: 'nameserver 172.31.0.2\nsearch ec2.internal\n',
  })
  t.strictSame(shown(network), [
    ...card(1),
    '[Link] MTUBytes=9001',
    '[Network] DHCP=yes IPv6AcceptRA=yes DNS=172.31.0.2 Domains=ec2.internal',
    `${ASKS} RequestAddress=172.31.0.5 RouteMetric=1000`,
    ...card(2),
    '[Network] DHCP=ipv4 IPv6AcceptRA=no',
    `${ASKS} UseMTU=yes RequestAddress=172.31.0.6 RouteMetric=1001`,
  ])
  t.strictSame(network.refusals, [])
  t.ok(network.warnings.includes('the policy rule from 172.31.0.6/32 to table 101 is not carried over'))
})

t.test('Azure: a lease without an end, and a virtual function with the same address', async t => {
  const network = read({
    links: [link('eth0', 1, [at('10.0.0.4/24')]), link('enP1s1', 1, [], { master: 'eth0' })],
    routes4: [via('default', '10.0.0.1', 'eth0', { ...DHCP, prefsrc: '10.0.0.4' })],
    cards: 'enP1s1 mlx5_core 0 wired \neth0 hv_netvsc 0 wired \n',
  })
  t.strictSame(shown(network), [
    ...card(1, ' Driver=hv_netvsc'),
    '[Network] DHCP=ipv4 IPv6AcceptRA=no DNS=192.0.2.53',
    `${ASKS} UseMTU=yes RequestAddress=10.0.0.4 RouteMetric=100`,
    ...['80-unused.network', `[Match] PermanentMACAddress=${mac(1)}`, '[Link] Unmanaged=yes'],
  ])
  t.strictSame([network.refusals, network.cards], [[], ['eth0']])
})

t.test('dhclient and SLAAC, as at Vultr', async t => {
  const addresses = [
    lease('203.0.113.5/24'),
    lease('2001:db8::ff:fe00:1/64'),
    lease('2001:db8::1234/64'),
    at('2001:db8::9/64', { temporary: true }),
  ]
  const network = read({
    links: [link('eth0', 1, addresses)],
    routes4: [...ROUTES, via('198.51.100.1', '203.0.113.1')],
  })
  t.strictSame(shown(network), [
    ...card(1),
    '[Network] DHCP=ipv4 IPv6AcceptRA=yes DNS=192.0.2.53',
    `${ASKS} UseMTU=yes RequestAddress=203.0.113.5 RouteMetric=0`,
    '[Route] Destination=198.51.100.1/32 Gateway=203.0.113.1 GatewayOnLink=yes',
  ])
  t.strictSame(network.keeps, ['203.0.113.5/24 by DHCP', '2001:db8::ff:fe00:1/64 by SLAAC'])
  t.strictSame(network.warnings.slice(1), ['2001:db8::1234 comes from SLAAC, and will be another address'])
})

const BOND = {
  links: [
    ...[1, 2].map(n =>
      link(`eth${n}`, 1, [], { master: 'agg', linkinfo: { info_slave_data: { perm_hwaddr: mac(n) } } }),
    ),
    link(
      'agg',
      1,
      [at('203.0.113.5/31')],
      kind('bond', {
        mode: '802.3ad',
        miimon: 100,
        updelay: 0,
        xmit_hash_policy: 'layer3+4',
        ad_lacp_rate: 'fast',
        ad_select: 'stable',
      }),
    ),
  ],
  routes4: [via('default', '203.0.113.4', 'agg'), near('203.0.113.4/31', 'agg')],
}

t.test('Equinix: a bond with LACP', async t => {
  const network = read(BOND)
  t.strictSame(shown(network), [
    '00-bond0.netdev',
    `[NetDev] Name=bond0 Kind=bond MACAddress=${mac(1)}`,
    '[Bond] Mode=802.3ad TransmitHashPolicy=layer3+4 LACPTransmitRate=fast MIIMonitorSec=100ms',
    '00-bond0.network',
    '[Match] Name=bond0',
    '[Network] IPv6AcceptRA=no Address=203.0.113.5/31 DNS=192.0.2.53',
    '[Route] Destination=0.0.0.0/0 Gateway=203.0.113.4',
    ...[1, 2].flatMap(n => [...card(n), '[Network] Bond=bond0']),
  ])
  t.strictSame([network.refusals, network.cards], [[], ['eth1', 'eth2']])
})

t.test('Docker and Tailscale are passed over, with their name servers', async t => {
  const network = read({
    links: [
      PUBLIC,
      link('docker0', 2, [at('172.17.0.1/16')], kind('bridge')),
      link('tailscale0', 3, [at('100.64.0.1/32')], kind('tun')),
    ],
    routes4: [
      ...ROUTES,
      near('172.17.0.0/16', 'docker0'),
      { dst: '100.100.100.100', dev: 'tailscale0', table: '52' },
    ],
    rules4: [
      { src: 'all', fwmark: '0x80000', action: 'unreachable' },
      { src: 'all', table: '52' },
    ],
    resolver: 'nameserver 100.100.100.100\nnameserver 203.0.113.5\nnameserver 192.0.2.53\n',
  })
  t.strictSame(shown(network), PLAIN)
  t.strictSame(
    [network.refusals, network.warnings],
    [[], ['tailscale0 (100.64.0.1) is not carried over, so no login works through it']],
  )
})

t.test('refusals', async t => {
  const through = 'the way to the gateway leads through'
  const tunnel = [PUBLIC, link('wg0', 2, [at('10.8.0.2/24')], kind('wireguard'))]
  const hops = [
    { gateway: '203.0.113.1', dev: 'eth0' },
    { gateway: '203.0.113.2', dev: 'eth0' },
  ]
  const cases: [Record<string, unknown>, string][] = [
    [{ cards: 'eth0 iwlwifi 0 wireless' }, `${through} eth0, which is a Wi-Fi device`],
    [
      { cards: 'eth0 r8169 1 wired 00:00:00:00:00:00' },
      `${through} eth0, which has no permanent hardware address`,
    ],
    [
      { links: [PUBLIC, link('eth1', 1)] },
      `${through} eth0, which shares its hardware address with another interface`,
    ],
    [
      { links: tunnel, routes4: [...ROUTES, { dst: '128.0.0.0/1', dev: 'wg0' }] },
      `${through} wg0, which is a wireguard device`,
    ],
    [
      {
        links: tunnel,
        routes4: [...ROUTES, { dst: 'default', dev: 'wg0', table: '7' }],
        rules4: [{ not: null, src: 'all', fwmark: '0x7', table: '7' }],
      },
      'a policy rule sends the packets of 203.0.113.5 another way, by table 7',
    ],
    [
      { routes4: [{ dst: 'default', nexthops: hops }] },
      'the default route has several next hops, or one that is not an IPv4 gateway',
    ],
    [
      { routes4: [via('default', '203.0.113.1', 'eth0', { prefsrc: '192.0.2.9' })] },
      'the source of the default route is not an address of eth0',
    ],
    [{ resolver: 'nameserver 127.0.0.1' }, 'no name server is known that Orlop could reach'],
    [{ routes4: [] }, 'the main routing table has no IPv4 default route'],
    [{ routes4: '' }, 'the output of "ip -j -4 route show table all" cannot be read'],
  ]
  for (const [given, refusal] of cases) t.strictSame(read(given).refusals, [refusal], refusal)
  const bridged = read({ links: [{ ...PUBLIC, ...kind('bridge') }, link('eno1', 1, [], { master: 'eth0' })] })
  t.strictSame(bridged.refusals, [`${through} eth0, which is a bridge device`])
  t.strictSame(
    [bridged.source, bridged.addresses.length, bridged.cards],
    ['203.0.113.5', 1, ['eno1']],
    'the rest is still known',
  )
})

t.test('no value in any place throws, or reaches a file or a terminal', async t => {
  const vlan = link('v', 1, [at('10.1.0.2/24', { address: '10.1.0.1' })], {
    link: 'agg',
    ...kind('vlan', { id: 7 }),
  })
  const whole = {
    links: [...BOND.links, vlan],
    routes4: BOND.routes4,
    rules4: [{ src: 'all', table: '9' }],
    resolver: 'nameserver 192.0.2.53',
    cards: '',
  }
  const faults: string[] = []
  for (const spoil of [
    (old: unknown) => `${old}\nEvil=\x1b`,
    (old: unknown) => [old],
    () => null,
    () => ({ toString: 1 }),
    () => -1.5,
  ]) {
    let count = 1
    for (let place = 1; place < count + 1; place++) {
      count = 0
      const text = JSON.stringify(whole, (key, value) =>
        key !== '' && ++count === place ? spoil(value) : value,
      )
      const { files, refusals, warnings, keeps, cards } = read(JSON.parse(text))
      const isBad =
        /Evil|undefined|null|object|-1\.5/.test(JSON.stringify([files, keeps, cards])) ||
        /[^ -~]/.test([...refusals, ...warnings].join())
      if (isBad) faults.push(text)
    }
  }
  t.strictSame(faults, [])
  t.strictSame(shown(read({ resolver: 'nameserver 192.0.2.53 x\nsearch a=b [Link] c\\' })), PLAIN)
  t.equal(readNetwork({}).refusals.length, 2)
})
