import t from 'tap'
import { keyOf } from '../../../test/lib/mesh-names.ts'
import { configFileOf, DAEMON_JSON, dockerEnvironment } from './docker-options.ts'
import { flannelFiles, flannelPeers, flannelSettings, publicAddress } from './flannel.ts'

const FLANNEL = { block: '10.1.15.0/24', network: '10.1.0.0/16', flannelPort: 8285 }

t.test("Docker's options", async t => {
  const make = (
    flags,
    json,
    holding = { block: '10.184.8.0/21', flannelPort: null },
    dns = '169.254.53.53',
  ) => dockerEnvironment(holding, { mtu: 1420, dns: dns || undefined }, { flags, file: DAEMON_JSON, json })
  t.strictSame(make('--dns-search=a --bridge-nf --debug', '{"log-driver":"local","dns-opts":[]}'), {
    text: 'MESH_OPTS="--bip=10.184.8.1/24 --mtu=1420 --dns=169.254.53.53 --default-address-pool base=10.184.8.0/21,size=26 --default-network-opt bridge=com.docker.network.driver.mtu=1420"\n',
    warnings: [],
  })
  t.equal(make('', '', FLANNEL, '').text, 'MESH_OPTS="--bip=10.1.15.1/24 --mtu=1420"\n')
  t.strictSame(make('"--dns" 10.0.0.2', '{"mtu":1400}', FLANNEL), {
    text: 'MESH_OPTS="--bip=10.1.15.1/24"\n',
    warnings: [
      '/etc/docker/daemon.json has "mtu", so Docker does not get --mtu: the tunnels carry 1420 bytes',
      "DOCKER_OPTS has --dns, so Docker does not get --dns: only 169.254.53.53 knows the cluster's names",
    ],
  })
  for (const [flags, json, option] of [
    ['--bip=172.18.0.1/16', '', '--bip'],
    ['-bcbr0', '', '--bip'],
    ['', '{"fixed-cidr":"172.18.0.0/24"}', '--bip'],
    ['', '{"default-address-pools":[]}', '--default-address-pool'],
    ['', '{"default-network-opts":{}}', '--default-network-opt'],
  ]) {
    const { text, warnings } = make(flags, json)
    t.strictSame([text.includes(option), warnings.length], [false, 1], flags + json)
  }
  t.strictSame(['', '-D --config-file /a.json', '--config-file="/b"'].map(configFileOf), [
    DAEMON_JSON,
    '/a.json',
    '/b',
  ])
})

t.test("flannel's settings and files", async t => {
  const filesOf = env => Object.fromEntries(flannelFiles({ ...FLANNEL, mtu: 1420 }, flannelSettings(env)))
  const docker =
    'DOCKER_OPT_BIP="--bip=10.1.15.1/24"\nDOCKER_OPT_IPMASQ="--ip-masq=true"\nDOCKER_OPT_MTU="--mtu=1420"\n'
  t.strictSame(filesOf({}), {
    '/run/flannel/subnet.env':
      'FLANNEL_NETWORK=10.1.0.0/16\nFLANNEL_SUBNET=10.1.15.1/24\nFLANNEL_MTU=1420\nFLANNEL_IPMASQ=true\n',
    '/run/flannel/flannel_docker_opts.env': docker,
    '/run/flannel_docker_opts.env': docker,
  })
  t.match(filesOf({ FLANNELD_IP_MASQ: 'false', FLANNELD_SUBNET_FILE: '/run/s' })['/run/s'], /IPMASQ=false\n$/)
  t.equal(flannelSettings({}).prefix, '/coreos.com/network')
  t.equal(flannelSettings({ FLANNELD_ETCD_PREFIX: 'a//b/' }).prefix, '/a/b')
})

t.test('the public address', async t => {
  const cards = [
    { name: 'eth0', addresses: ['10.0.2.15/24'] },
    { name: 'eth1', addresses: ['169.254.1.1/16', '172.17.8.101/24', '172.17.8.200/24'] },
  ]
  const addressOf = (env, routes = [{ to: '0.0.0.0/0', card: 'eth0' }]) =>
    publicAddress(flannelSettings(env), cards, routes)
  t.equal(addressOf({}), '10.0.2.15')
  t.equal(addressOf({ FLANNELD_IFACE: 'eth1' }), '172.17.8.101')
  t.equal(addressOf({ FLANNELD_IFACE: '172.17.8.200' }), '172.17.8.200')
  t.equal(addressOf({ FLANNELD_IFACE: 'eth1', FLANNELD_PUBLIC_IP: '192.0.2.1' }), '192.0.2.1')
  t.throws(() => addressOf({ FLANNELD_IFACE: 'eth9' }), {
    message: 'interface "eth9" has no usable IPv4 address',
  })
  t.throws(() => addressOf({ FLANNELD_PUBLIC_IP: '$public_ipv4' }), {
    message: 'invalid public_ip "$public_ipv4"',
  })
  t.throws(() => addressOf({}, []), { message: 'no default route' })
})

t.test('only leases that the kernel can have together become peers', async t => {
  const lease = (n, block, more) => ({ key: keyOf(n), address: `172.17.8.${n}`, block, ...more })
  const leases = [
    lease(1, FLANNEL.block),
    lease(2, '10.1.2.0/24'),
    lease(2, '10.1.3.0/24'),
    lease(3, '10.1.4.0/24', { key: undefined }),
    lease(4, '10.2.0.0/24'),
    lease(5, '10.1.14.0/23'),
    lease(6, '10.1.6.0/24'),
    lease(7, '10.1.7.0/24', { address: '10.1.6.9' }),
  ].map((lease, index) => ({ ...lease, index }))
  const { peers, problems } = flannelPeers(leases, FLANNEL, leases[0])
  t.strictSame(peers, [lease(2, '10.1.3.0/24'), lease(7, '10.1.7.0/24', { address: '10.1.6.9' })])
  t.strictSame(problems, [
    'ignored the lease of 10.1.6.0/24: it overlaps 10.1.6.9',
    'ignored the lease of 10.1.14.0/23: it overlaps 10.1.15.0/24',
    'ignored the lease of 10.2.0.0/24: it is outside 10.1.0.0/16',
    'ignored the lease of 10.1.4.0/24: it is not a WireGuard lease; the original flanneld cannot take part',
    'ignored the lease of 10.1.2.0/24: its machine has a newer one',
  ])
})
