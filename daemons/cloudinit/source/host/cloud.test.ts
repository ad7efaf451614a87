import { gzipSync } from 'node:zlib'
import t from 'tap'
import { cloudMachine, KEYS, USER_DATA } from '../../../../test/lib/clouds/machine.ts'
import { someKey } from '../../../../test/lib/clouds/mock.ts'
import { IPV6, MACS, PRIVATE, PUBLIC, SERVICES } from '../../../../test/lib/clouds/services.ts'
import { CLOUDS } from '../clouds/table.ts'
import { reportReady } from './cloud.ts'

const FOUR = { public_ipv4: PUBLIC, private_ipv4: PRIVATE }
const BOTH = { ...FOUR, public_ipv6: IPV6, private_ipv6: IPV6 }
const [FIRST, SECOND] = MACS.map(mac => `MACAddress=${mac}`)
/** The addresses, then a line for each network file. */
const EXPECTED = {
  hetzner: [BOTH, `${FIRST} DHCP=ipv4 Address=${IPV6}/64 Gateway=fe80::1 DNS=2001:db8::53`],
  digitalocean: [
    BOTH,
    `${FIRST} Address=${PUBLIC}/24 Address=${IPV6}/64 Address=10.17.0.5/16 Gateway=203.0.113.1 Gateway=2001:db8:5::2 DNS=198.51.100.53`,
    `${SECOND} Address=${PRIVATE}/16`,
  ],
  gce: [FOUR],
  azure: [FOUR, 'Unmanaged=yes'],
  vultr: [BOTH, `${SECOND} MTUBytes=1450 Address=${PRIVATE}/20`],
  scaleway: [FOUR],
  oracle: [{ ...FOUR, public_ipv4: PRIVATE }],
  akamai: [BOTH, `${FIRST} DHCP=ipv4 Address=${PRIVATE}/17`],
  aws: [BOTH],
  openstack: [FOUR, `${SECOND} Address=${PRIVATE}/24`],
}

for (const cloud of CLOUDS)
  t.test(`${cloud.name}: keys, name, addresses and user data`, async t => {
    const [id] = cloud.ids
    const { mock, boot, options } = await cloudMachine(t, id)
    const [addresses, ...network] = EXPECTED[id]
    const expected = { name: 'web-1', keys: KEYS, userData: USER_DATA, addresses, network }
    let { got, lines } = await boot()
    t.strictSame([got, lines], [expected, []])
    t.strictSame(await reportReady(cloud, options), [])
    t.equal(mock.reports, ['azure', 'scaleway'].includes(id) ? 1 : 0)

    for (const [status, body] of [[404], [200, '<html>\n<p>Please log in</p>'], [200, '{}'], [200, '']]) {
      mock.fault = (_, response) => response.writeHead(status).end(body)
      ;({ got, lines } = await boot())
      t.strictSame(got, expected, `nothing is lost to a service that says only ${status} ${body?.[0] ?? ''}`)
      t.match(lines.join('\n'), /^warning: .*\(tried 4 times\); using its saved answers$/)
    }

    mock.fault = undefined
    mock.server = { name: 'db', keys: [] }
    ;({ got, lines } = await boot())
    t.strictSame(
      [got, lines],
      [{ ...expected, name: 'db', keys: [], userData: undefined }, []],
      'all removed',
    )
  })

t.test('Hetzner: compressed user data in base64, and no private network', async t => {
  const { mock, boot } = await cloudMachine(t, 'hetzner')
  mock.server.userData = gzipSync(USER_DATA).toString('base64')
  mock.overrides = { '/hetzner/v1/metadata/private-networks': '[]\n' }
  const { main, got } = await boot()
  t.strictSame(main.userData, gzipSync(USER_DATA))
  t.equal(got.addresses.private_ipv4, PUBLIC)
  t.equal(main.networkFiles[0].name, '85-cloud-eth0.network')
})

t.test('GCE: blocked and expiring keys, and an encoding', async t => {
  const { mock, boot } = await cloudMachine(t, 'gce')
  const until = date => someKey(`google-ssh {"userName":"a@example.com","expireOn":"${date}"}`)
  const keys = ['2018-12-04T20:12:00+0000', '2118-12-04T20:12:00+0100', 'never'].map(until)
  const at = '/computeMetadata/v1/instance/attributes'
  mock.overrides = {
    [`${at}/ssh-keys`]: keys.map(key => `ann:${key}`).join('\n'),
    [`${at}/block-project-ssh-keys`]: 'TRUE',
    [`${at}/user-data-encoding`]: 'base64',
    [`${at}/user-data`]: btoa('#!/bin/sh'),
  }
  const { got } = await boot()
  t.strictSame([got.keys, got.userData], [[`expiry-time="21181204191200Z" ${keys[1]}`], '#!/bin/sh'])
})

t.test('AWS in a network without IPv4', async t => {
  const { mock, boot } = await cloudMachine(t, 'aws')
  mock.host = '[fd00:ec2::254]'
  const { got, lines } = await boot()
  t.strictSame([got.keys, got.userData, lines], [KEYS, USER_DATA, []])
})

t.test('OpenStack with the paths of EC2 alone', async t => {
  const { mock, boot } = await cloudMachine(t, 'openstack')
  mock.id = 'aws'
  const { got, lines } = await boot()
  t.strictSame([got.name, got.keys, got.userData, lines], ['web-1', KEYS, USER_DATA, []])
})

t.test('metadata cannot add a line to any file', async t => {
  const { mock, boot } = await cloudMachine(t, 'digitalocean')
  const before = (await boot()).got
  const droplet = SERVICES.digitalocean.paths(mock.server)['/metadata/v1.json']
  droplet.hostname = 'a\n$(reboot)'
  droplet.public_keys = [`${KEYS[0]}\x1b[2J`, `${KEYS[1]}\nrubbish`]
  droplet.interfaces.private[0].ipv4.ip_address = '10.0.0.1\nLD_PRELOAD=/x'
  mock.overrides = { '/metadata/v1.json': droplet }
  const { got, lines } = await boot()
  t.strictSame(got, {
    ...before,
    name: undefined,
    keys: [KEYS[1]],
    addresses: { ...BOTH, private_ipv4: PUBLIC },
  })
  t.strictSame(
    lines.map(line => line.replace('warning: metadata service: DigitalOcean: ', '')),
    [
      "invalid hostname 'a $(reboot)' is ignored",
      'key 1 contains control characters; it is ignored',
      'key 3 is not an SSH public key; it is ignored',
      "invalid address '10.0.0.1 LD_PRELOAD=/x' is ignored",
      "the network settings are ignored: line 1: invalid address '10.0.0.1 LD_PRELOAD=/x'",
    ],
  )
})
