import t from 'tap'
import { convertNetworkData } from './networkdata.ts'

function convert(data: object): { files: Record<string, string>; problems: string[] } {
  const { files, problems } = convertNetworkData(JSON.stringify(data))
  return { files: Object.fromEntries(files.map(({ name, content }) => [name, content])), problems }
}

const dns = (address: string) => ({ type: 'dns', address })

t.test('a machine without DHCP, as Nova tells it', t => {
  const data = {
    links: [
      {
        id: 'tapf7f00564-60',
        type: 'ovs',
        ethernet_mac_address: 'FA:16:3e:60:32:83',
        mtu: 1450,
        vif_id: 'x',
      },
      { id: 'tap2', type: 'ovs', ethernet_mac_address: 'fa:16:3e:00:00:02', mtu: null },
    ],
    networks: [
      {
        id: 'network0',
        type: 'ipv4',
        link: 'tapf7f00564-60',
        ip_address: '10.192.35.66',
        netmask: '255.255.252.0',
        routes: [
          { network: '0.0.0.0', netmask: '0.0.0.0', gateway: '10.192.35.254' },
          { network: '10.8.0.0', netmask: '255.255.0.0', gateway: '10.192.35.1' },
        ],
        services: [dns('10.0.0.2')],
      },
      {
        id: 'network1',
        type: 'ipv6',
        link: 'tapf7f00564-60',
        ip_address: '2001:db8::5',
        netmask: 'ffff:ffff:ffff:ffff::',
        routes: [{ network: '::', netmask: '::', gateway: '2001:db8::1' }],
      },
      { id: 'network2', type: 'ipv4_dhcp', link: 'tap2' },
    ],
    services: [dns('10.255.250.40')],
  }
  t.strictSame(convert(data), {
    files: {
      '00-tapf7f00564-60.network': `[Match]
MACAddress=fa:16:3e:60:32:83

[Link]
MTUBytes=1450

[Network]
Address=10.192.35.66/22
Address=2001:db8::5/64
Gateway=10.192.35.254
Gateway=2001:db8::1
DNS=10.0.0.2
DNS=10.255.250.40

[Route]
Destination=10.8.0.0/16
Gateway=10.192.35.1
`,
    },
    problems: [],
  })
  t.end()
})

t.test('a bond with a VLAN on it', t => {
  const data = {
    links: [
      { id: 'v', type: 'vlan', vlan_id: 101, vlan_link: 'b', vlan_mac_address: 'a0:36:9f:00:00:09' },
      {
        id: 'b',
        type: 'bond',
        ethernet_mac_address: 'a0:36:9f:00:00:01',
        bond_links: ['one', 'two'],
        bond_mode: '802.3ad',
        bond_miimon: 100,
        bond_xmit_hash_policy: 'layer3+4',
      },
      { id: 'one', type: 'phy', ethernet_mac_address: 'a0:36:9f:00:00:01' },
      { id: 'two', type: 'phy', ethernet_mac_address: 'a0:36:9f:00:00:02' },
    ],
    networks: [
      { type: 'ipv4_dhcp', link: 'b' },
      { type: 'ipv6_slaac', link: 'b' },
      { type: 'ipv4', link: 'v', ip_address: '10.1.0.1/24' },
    ],
  }
  t.strictSame(convert(data), {
    files: {
      '00-vlan101.netdev':
        '[NetDev]\nName=vlan101\nKind=vlan\nMACAddress=a0:36:9f:00:00:09\n\n[VLAN]\nId=101\n',
      '00-vlan101.network': '[Match]\nName=vlan101\n\n[Network]\nAddress=10.1.0.1/24\n',
      '00-bond0.netdev':
        '[NetDev]\nName=bond0\nKind=bond\nMACAddress=a0:36:9f:00:00:01\n\n[Bond]\nMode=802.3ad\nMIIMonitorSec=100ms\nTransmitHashPolicy=layer3+4\n',
      '00-bond0.network': '[Match]\nName=bond0\n\n[Network]\nDHCP=ipv4\nIPv6AcceptRA=yes\nVLAN=vlan101\n',
      // The bond has the address of its first card, and must not become a part of itself.
      '00-one.network': '[Match]\nMACAddress=a0:36:9f:00:00:01\nKind=!*\n\n[Network]\nBond=bond0\n',
      '00-two.network': '[Match]\nMACAddress=a0:36:9f:00:00:02\n\n[Network]\nBond=bond0\n',
    },
    problems: [],
  })
  t.end()
})

t.test('what is wrong is told by its place, and the rest counts', t => {
  const mac = 'fa:16:3e:00:00:01'
  const data = {
    links: [
      { type: 'phy' },
      { id: 'a', type: 'phy' },
      { id: 'v', type: 'vlan', vlan_id: 5000 },
      { id: 'w', type: 'vlan', vlan_id: 7, vlan_link: 'none' },
      { id: 'ok', ethernet_mac_address: mac },
    ],
    networks: [
      { type: 'ipv4', link: 'none' },
      { type: 'ipv4', link: 'ok', ip_address: '10.0.0.1' },
      { type: 'ppp', link: 'ok' },
      {
        type: 'ipv4',
        link: 'ok',
        ip_address: '10.0.0.2/8',
        routes: [{ network: 'x', netmask: '0.0.0.0', gateway: '10.0.0.9' }],
      },
      'text',
    ],
    services: [dns('a\nb')],
  }
  const { files, problems } = convert(data)
  t.strictSame(problems, [
    'links[0]: has no id',
    'links[1]: has no ethernet_mac_address',
    'links[2]: vlan_id must be a number up to 4094',
    "links[3]: 'none' is not a known link",
    "networks[0]: link 'none' is not there",
    "networks[1]: ip_address '10.0.0.1' is not an address of ipv4, or has no netmask",
    "networks[2]: type 'ppp' is not supported",
    'networks[3].routes[0]: is not a valid route',
    "networks[4]: link '' is not there",
  ])
  t.equal(files['00-ok.network'], `[Match]\nMACAddress=${mac}\n\n[Network]\nAddress=10.0.0.2/8\n`)
  t.strictSame(convertNetworkData('{'), {
    files: [],
    problems: ['is not valid JSON: line 1:2: a key in double quotes is wanted, not the end'],
  })
  t.strictSame(convertNetworkData('null'), { files: [], problems: [] })
  t.end()
})

t.test('numbers for names, numbers as text, and empty for missing', async t => {
  const mac = 'a0:36:9f:00:00:09'
  const bond = { id: 'b', type: 'bond', bond_mode: 4, bond_xmit_hash_policy: '1', bond_miimon: '100' }
  const data = {
    links: [
      { ...bond, bond_lacp_rate: 1, bond_updelay: 200, bond_downdelay: null, mtu: '9000' },
      {
        id: 'v',
        type: 'vlan',
        vlan_id: '7',
        vlan_link: 'b',
        ethernet_mac_address: '',
        vlan_mac_address: mac,
      },
    ],
    networks: [
      {
        type: 'ipv4',
        link: 'v',
        ip_address: '10.1.0.2',
        netmask: 24,
        gateway: '0.0.0.0',
        routes: [
          { network: '10.8.0.0/16', gateway: '10.1.0.1' },
          { network: '10.9.0.0', netmask: 16, gateway: '0.0.0.0' },
        ],
      },
    ],
  }
  t.strictSame(convert(data), {
    files: {
      '00-bond0.netdev':
        '[NetDev]\nName=bond0\nKind=bond\n\n[Bond]\nMode=802.3ad\nMIIMonitorSec=100ms\nUpDelaySec=200ms\nLACPTransmitRate=fast\nTransmitHashPolicy=layer3+4\n',
      '00-bond0.network': '[Match]\nName=bond0\n\n[Link]\nMTUBytes=9000\n\n[Network]\nVLAN=vlan7\n',
      '00-vlan7.netdev': `[NetDev]\nName=vlan7\nKind=vlan\nMACAddress=${mac}\n\n[VLAN]\nId=7\n`,
      '00-vlan7.network':
        '[Match]\nName=vlan7\n\n[Network]\nAddress=10.1.0.2/24\n\n[Route]\nDestination=10.8.0.0/16\nGateway=10.1.0.1\n\n[Route]\nDestination=10.9.0.0/16\n',
    },
    problems: [],
  })
})

t.test('an unknown setting of a bond costs only itself', async t => {
  const warnings: string[] = []
  const links = [{ id: 'b', type: 'bond', bond_mode: 'active-backup', bond_xmit_hash_policy: 'other' }]
  const { files, problems } = convertNetworkData(JSON.stringify({ links }), line => warnings.push(line))
  t.strictSame([files[0].content.split('[Bond]\n')[1], problems], ['Mode=active-backup\n', []])
  t.strictSame(warnings, ["links[0]: bond_xmit_hash_policy 'other' is not supported and is ignored"])
})
