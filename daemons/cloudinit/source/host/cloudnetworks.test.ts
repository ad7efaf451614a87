// The cards, addresses and keys of machines that have more than a cloud's defaults.

import t from 'tap'
import { cloudMachine, KEYS } from '../../../../test/lib/clouds/machine.ts'
import { someKey } from '../../../../test/lib/clouds/mock.ts'
import { IPV6, MACS, PRIVATE, PUBLIC, SERVICES } from '../../../../test/lib/clouds/services.ts'

const [FIRST, SECOND] = MACS.map(mac => `MACAddress=${mac}`)
const ABSENT = '52:54:00:00:00:99'
const FOUR = { public_ipv4: PUBLIC, private_ipv4: PRIVATE }

/** Boots a machine with two cards. The fields replace those of the usual answer at the path. */
async function boot(t, id, path, fields, { overrides = {}, ...options } = {}) {
  const { mock, put, boot } = await cloudMachine(t, id)
  await put({ address: MACS[1], device: '' }, '/sys/class/net/ens4')
  const usual = SERVICES[id].paths(mock.server)[path]
  mock.overrides = { [path]: Array.isArray(fields) ? fields : { ...usual, ...fields }, ...overrides }
  const { got, lines } = await boot(options)
  return { ...got, lines: lines.map(line => line.replace(/^warning: metadata service: \w+: /, '')) }
}

t.test('Vultr: no MTU, additional addresses and a route', async t => {
  const subnet = address => ({ address, netmask: '255.255.255.0' })
  const interfaces = [
    { mac: MACS[0], ipv4: { ...subnet(PUBLIC), additional: [subnet('198.51.100.7')] } },
    {
      mac: MACS[1],
      ipv4: { ...subnet(PRIVATE), additional: [] },
      routes: [{ network: '10.9.0.0', netmask: 16, gateway: '10.1.0.1' }],
    },
  ]
  const { network, lines } = await boot(t, 'vultr', '/v1.json', { interfaces })
  t.strictSame(network, [
    `${FIRST} DHCP=ipv4 Address=198.51.100.7/24`,
    `${SECOND} MTUBytes=1450 Address=${PRIVATE}/24 Gateway=10.1.0.1`,
  ])
  t.strictSame(lines, [])
})

t.test('Scaleway: keys in tags', async t => {
  const key = someKey('tagged')
  const tags = ['web', `AUTHORIZED_KEY=${key.replaceAll(' ', '_')}`]
  const { keys, lines } = await boot(t, 'scaleway', '/conf?format=json', { tags })
  t.strictSame([keys, lines], [[...KEYS, key], []])
})

const PRIVATE_NICS = { private_ip: null, private_nics: [{ mac_address: MACS[1] }] }

t.test('Scaleway: the lease of the private card is waited for', async t => {
  const card = (mac, ...addresses) => addresses.map(address => ({ mac, address }))
  const states = [card(MACS[1], 'fe80::1', '169.254.7.7'), card(MACS[1], 'fe80::1', PRIVATE)]
  const interfaces = () => ({ ens3: card(MACS[0], PUBLIC), ens4: states.shift() })
  const { addresses, lines } = await boot(t, 'scaleway', '/conf?format=json', PRIVATE_NICS, { interfaces })
  t.strictSame([addresses, lines], [FOUR, []])
})

t.test('Scaleway: a private card without a lease costs no keys', async t => {
  const options = { interfaces: () => ({}), leaseMs: 0 }
  const { addresses, keys, lines } = await boot(t, 'scaleway', '/conf?format=json', PRIVATE_NICS, options)
  t.strictSame([addresses.private_ipv4, keys], [PUBLIC, KEYS])
  t.strictSame(lines, [
    `the private interface ${MACS[1]} has no IPv4 address, so $private_ipv4 is the public one; turn on DHCP in its network`,
  ])
})

const VLAN = { purpose: 'vlan', label: 'back', ipam_address: '10.5.0.2/24' }
const OUTSIDE = { purpose: 'public', label: '', ipam_address: null }
const WITHOUT_PRIVATE = { public: [`${PUBLIC}/32`], private: [] }

t.test('Akamai: a VLAN', async t => {
  const fields = { interfaces: [OUTSIDE, VLAN], ipv4: WITHOUT_PRIVATE }
  const { addresses, network, lines } = await boot(t, 'akamai', '/v1/network', fields)
  t.strictSame([addresses.private_ipv4, network, lines], ['10.5.0.2', [`${SECOND} Address=10.5.0.2/24`], []])
})

t.test('Akamai: the private address goes before a VLAN, and onto the public card', async t => {
  const { addresses, network } = await boot(t, 'akamai', '/v1/network', { interfaces: [VLAN, OUTSIDE] })
  t.equal(addresses.private_ipv4, PRIVATE)
  t.strictSame(network, [`${SECOND} DHCP=ipv4 Address=${PRIVATE}/17`, `${FIRST} Address=10.5.0.2/24`])
})

t.test('Akamai: a list that does not fit the cards takes DHCP from none', async t => {
  const fields = { interfaces: [VLAN], ipv4: WITHOUT_PRIVATE }
  const { addresses, network, lines } = await boot(t, 'akamai', '/v1/network', fields)
  t.strictSame([addresses.private_ipv4, network], [PUBLIC, []])
  t.strictSame(lines, [
    'the VLANs are ignored: the listed interfaces do not match those of this machine; write a .network file',
  ])
})

t.test('Oracle: further VNICs, and IPv6', async t => {
  const { addresses, network, lines } = await boot(t, 'oracle', '/opc/v2/vnics/', [
    { macAddr: MACS[0], privateIp: PRIVATE, subnetCidrBlock: '10.1.0.0/24', ipv6Addresses: [IPV6] },
    {
      macAddr: MACS[1],
      privateIp: '10.2.0.9',
      subnetCidrBlock: '10.2.0.0/20',
      ipv6Addresses: ['2001:db8:6::9'],
      ipv6SubnetCidrBlock: 'null',
    },
    { macAddr: ABSENT, privateIp: '10.3.0.9', subnetCidrBlock: '10.3.0.0/24', vlanTag: 2 },
  ])
  t.strictSame(addresses, {
    public_ipv4: PRIVATE,
    private_ipv4: PRIVATE,
    public_ipv6: IPV6,
    private_ipv6: IPV6,
  })
  t.strictSame(network, [`${SECOND} MTUBytes=9000 Address=10.2.0.9/20 Address=2001:db8:6::9/64`])
  t.strictSame(lines, [`the VNIC ${ABSENT} is ignored: no interface has its address; write a .network file`])
})

const AZURE_NETWORK = '/metadata/instance/network?api-version=2021-02-01'
const STANDARD = {
  interface: [{ ipv4: { ipAddress: [{ privateIpAddress: PRIVATE, publicIpAddress: '' }] } }],
}

t.test('Azure: public addresses of the Standard SKU', async t => {
  const loadbalancer = {
    publicIpAddresses: [
      { frontendIpAddress: '198.51.100.8', privateIpAddress: '10.7.0.4' },
      { frontendIpAddress: PUBLIC, privateIpAddress: PRIVATE },
      { frontendIpAddress: `[${IPV6}]`, privateIpAddress: '[fd00::4]' },
    ],
    inboundRules: [{ frontendIpAddress: '198.51.100.9', privateIpAddress: PRIVATE }],
  }
  const overrides = { '/metadata/loadbalancer?api-version=2020-10-01': { loadbalancer } }
  const card = { ...STANDARD.interface[0], ipv6: { ipAddress: [{ privateIpAddress: 'fd00::4' }] } }
  const { addresses, lines } = await boot(t, 'azure', AZURE_NETWORK, { interface: [card] }, { overrides })
  t.strictSame([addresses, lines], [{ ...FOUR, public_ipv6: IPV6, private_ipv6: 'fd00::4' }, []])
})

t.test('Azure: no public address', async t => {
  const { addresses, lines } = await boot(t, 'azure', AZURE_NETWORK, STANDARD)
  t.strictSame([addresses, lines], [{ ...FOUR, public_ipv4: PRIVATE }, []])
})

t.test('Azure: a service that refuses the path for load balancers costs no keys', async t => {
  const { mock, boot } = await cloudMachine(t, 'azure')
  mock.overrides = { [AZURE_NETWORK]: STANDARD }
  mock.fault = (path, response) => path.includes('loadbalancer') && response.writeHead(400).end()
  const { got, lines } = await boot()
  t.strictSame([got.keys, lines], [KEYS, []])
})

t.test('Scaleway: a mistyped tag as the only key costs no metadata', async t => {
  const fields = { ssh_public_keys: [], tags: ['AUTHORIZED_KEY=oops'] }
  const { name, lines } = await boot(t, 'scaleway', '/conf?format=json', fields)
  t.strictSame([name, lines], ['web-1', ['a tag AUTHORIZED_KEY is not an SSH public key; it is ignored']])
})
