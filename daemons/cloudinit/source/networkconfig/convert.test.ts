import { readFileSync } from 'node:fs'
import t from 'tap'
import { configDriveFiles, noCloudFiles } from '../../../../test/lib/proxmox.ts'
import { inPciOrder, unmatchedLines } from '../cards.ts'
import { convertInterfaces } from '../netconf.ts'
import { convertNetworkConfig } from './convert.ts'

const [A, B] = ['bc:24:11:00:00:02', 'bc:24:11:00:00:01']
const CARDS = inPciOrder([
  { name: 'enp1s1', mac: B, aliases: [], place: '/pci0000:00/0000:00:05.0/0000:01:01.0/virtio3' },
  { name: 'ens18', mac: A, aliases: ['enp0s18'], place: '/pci0000:00/0000:00:12.0/virtio2' },
])
const MATCH = `[Match]\nMACAddress=${A}\nKind=!*\n\n`
const NAMES = 'DNS=10.0.2.53\nDomains=lab.example\n'

function convert(text: string) {
  const warnings: string[] = []
  const { files, problems } = convertNetworkConfig(text, CARDS, line => warnings.push(line))
  return { contents: files.map(({ content }) => content), problems, warnings }
}

t.test("both of Proxmox's drives give the same files", async t => {
  const cards = [
    { mac: A, ip: '10.0.2.5', gateway: '10.0.2.2' },
    { mac: B, ip: 'dhcp' },
  ]
  const settings = { name: 'a', keys: [], cards }
  const dhcp = 'ClientIdentifier=mac\nUseDomains=yes\nUseMTU=yes\n'
  const files = [
    {
      name: '00-eth0.network',
      content: `${MATCH}[Network]\nAddress=10.0.2.5/24\nGateway=10.0.2.2\n${NAMES}`,
    },
    {
      name: '00-eth1.network',
      content: `${MATCH.replace(A, B)}[Network]\nDHCP=ipv4\n${NAMES}\n[DHCPv4]\n${dhcp}`,
    },
    { name: '90-orlop-ethernet.network', dropIn: '50-names.conf', content: `[Network]\n${NAMES}` },
  ]
  t.strictSame(convertNetworkConfig(noCloudFiles(settings)['network-config']), { files, problems: [] })
  t.strictSame(convertInterfaces(configDriveFiles(settings)['openstack/content/0000'], CARDS), {
    files,
    problems: [],
  })
  const image = readFileSync(`image/overlay/usr/lib/systemd/network/${files[2].name}`, 'utf8')
  t.equal(image.replace(/^#.*\n/gm, '').split('[DHCPv4]\n')[1], dhcp, 'DHCP is asked as the image asks')
  const unset = convertNetworkConfig(noCloudFiles({ ...settings, cards: [] })['network-config'])
  t.strictSame(unset.files, files.slice(2), 'without ipconfig0')
})

t.test("a hoster's network, in both versions", async t => {
  const contents = [
    `${MATCH}[Link]\nMTUBytes=1450\n
[Network]\nDHCP=ipv6\nIPv6AcceptRA=yes\nAddress=192.0.2.7/32\nAddress=2001:db8::1/64\nGateway=fe80::1\n${NAMES}
[Route]\nGateway=172.31.1.1\nGatewayOnLink=yes\n
[Route]\nDestination=2001:db8:1::/48\nGateway=2001:db8::9\nMetric=5\n`,
  ]
  const first = `network:
  version: 1
  config:
  - type: physical
    name: eth0
    mtu: 1450
    subnets:
    - {type: static, address: 192.0.2.7/32, gateway: 172.31.1.1, dns_nameservers: 10.0.2.53, dns_search: [lab.example]}
    - {type: dhcp6}
    - {type: ipv6_slaac}
    - type: static6
      ipv6: true
      address: 2001:db8::1/64
      gateway: fe80::1
      routes: [{network: "2001:db8:1::", netmask: "ffff:ffff:ffff::", gateway: "2001:db8::9", metric: 5}]`
  const second = `version: 2
ethernets:
  main:
    match: {macaddress: ${A.toUpperCase()}}
    mtu: 1450
    dhcp4: no
    dhcp6: yes
    accept-ra: true
    addresses: [192.0.2.7/32, "2001:db8::1/64"]
    gateway4: 172.31.1.1
    gateway6: fe80::1
    routes: [{to: "2001:db8:1::/48", via: "2001:db8::9", metric: 5}]
    nameservers: {addresses: [10.0.2.53], search: [lab.example]}`
  for (const text of [first, second]) t.strictSame(convert(text), { contents, problems: [], warnings: [] })
  t.strictSame(
    convert(
      'version: 2\nethernets:\n ens18:\n  set-name: a\n  addresses: [10.0.0.2/8]\n  routes: [{to: default, via: 10.0.0.1}]',
    ),
    {
      contents: [
        '[Match]\nName=ens18\n\n[Network]\nAddress=10.0.0.2/8\n\n[Route]\nDestination=0.0.0.0/0\nGateway=10.0.0.1\n',
      ],
      problems: [],
      warnings: ["line 4: 'set-name' is not supported and is ignored"],
    },
  )
})

t.test('a card that a mistake leaves without an address gets no file, and so uses DHCP', async t => {
  const card = rest => `version: 1\nconfig:\n- {type: physical, name: eth0, ${rest}}`
  for (const [text, problem] of [
    [card('subnets: [{type: static, address: 10.0.0.300/24}]'), "line 3: invalid address '10.0.0.300/24'"],
    [
      card('subnets: [{type: static, address: 10.0.0.3}]'),
      "line 3: '10.0.0.3' needs a valid netmask, or /BITS",
    ],
    [card('subnets: [{type: dhpc}]'), "line 3: a subnet of the type 'dhpc' is not supported"],
    [card('mac_address: 12, subnets: [{type: dhcp}]'), "line 3: invalid hardware address '12'"],
    [`${card('mtu: 9000')}\n- {type: bond}`, "line 4: an entry of the type 'bond' is not supported"],
    ['version: 2\nethernets: {eth0: {dhcp4: perhaps}}', 'line 2: dhcp4 must be true or false'],
    [
      'version: 2\nethernets: {"a\\nb": {dhcp4: true}}',
      'line 2: an interface needs a hardware address or a valid name',
    ],
    ['version: 2\nethernets: [a]', 'line 2: ethernets must be a map'],
    ['version: 3', 'line 1: version must be 1 or 2'],
    ["version: 1\nconfig:\n- type: 'phys", "line 3: the quote ' is not closed"],
  ])
    t.strictSame(convert(text), { contents: [], problems: [problem], warnings: [] })
  for (const text of ['', '# none', 'network: {config: disabled}', card('subnets: []')])
    t.strictSame(convert(text), { contents: [], problems: [], warnings: [] })
  t.strictSame(convertInterfaces('iface eth0 inet static\n address 10.0.0.3', CARDS).files, [])
  const rest = convert(card('subnets: [{type: static, address: 10.0.0.3/8, gateway: x, dns_search: "a/b"}]'))
  t.strictSame([rest.contents, rest.problems.length], [[`${MATCH}[Network]\nAddress=10.0.0.3/8\n`], 2])
})

t.test('files that match no card', async t => {
  const lines = (match, rest = 'DHCP=yes', ...more) =>
    unmatchedLines(
      [{ name: 'a.network', content: `[Match]\n${match}\n[Network]\n${rest}\n` }, ...more],
      CARDS,
      ['docker0'],
    )
  t.strictSame(lines('Name=eth0'), [
    `a.network: no network interface matches eth0; there is ens18 (${A}), enp1s1 (${B}). An interface without a file uses DHCP`,
  ])
  for (const match of [
    'Name=ens[2-9]*',
    'Name=ens1',
    `Name=ens18\nMACAddress=${B}`,
    'PermanentMACAddress=02:00:00:00:00:09',
  ])
    t.equal(lines(match).length, 1, match)
  for (const match of [
    'Name=eth0 e*8',
    'Name=enp0s1?',
    'Name=ens[!2]8',
    'Name=!ens18',
    'Name=docker0',
    'Type=ether',
    'MACAddress=BC-24-11-00-00-01',
  ])
    t.strictSame(lines(match), [], match)
  t.strictSame(lines('Name=veth*', 'DHCP=no'), [], 'a file that connects nothing')
  t.strictSame(lines('Name=bond0', 'DHCP=yes', { name: 'b.netdev', content: '[NetDev]\nName=bond0' }), [])
  t.strictSame(lines('Name=lan', 'DHCP=yes', { name: 'b.link', content: '[Link]\nName=lan' }), [])
})
