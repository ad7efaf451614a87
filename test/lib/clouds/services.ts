// The metadata services as their clouds document them. Nothing here is taken from the product's table.

export interface Server {
  name: string
  keys: string[]
  userData?: string | undefined
}

export interface Description {
  /** Files of /sys/class/dmi/id. */
  dmi: Record<string, string>
  host?: string
  /** The headers that a request needs, and the status without them. */
  demands?: [headers: Record<string, string>, status: number]
  /** The path of a PUT for the token, and the header with its lifetime. */
  token?: [path: string, header: string]
  /** Undefined is 404, and an object is sent as JSON. */
  paths(server: Server): Record<string, string | object | undefined>
}

export const MACS = ['52:54:00:12:34:56', '52:54:00:12:34:57'] as const
export const PUBLIC = '203.0.113.5'
export const PRIVATE = '10.1.0.2'
export const IPV6 = '2001:db8:5::1'
export const TOKEN = 'c2VjcmV0'

const base64 = (text?: string) => text && Buffer.from(text).toString('base64')
const GCE = '/computeMetadata/v1'
const AZURE = '/metadata/instance'
const EC2 = '/2009-04-04/meta-data'
const EC2_ADDRESSES = { [`${EC2}/public-ipv4`]: PUBLIC, [`${EC2}/local-ipv4`]: PRIVATE }

const hetzner = ({ name, keys }: Server) => `hostname: ${name}
instance-id: 42
local-ipv4: ''
network-config:
  config:
  - mac_address: ${MACS[0]}
    name: eth0
    subnets:
    - ipv4: true
      type: dhcp
    - address: ${IPV6}/64
      dns_nameservers:
      - 2001:db8::53
      gateway: fe80::1
      ipv6: true
      type: static
    type: physical
  version: 1
public-ipv4: ${PUBLIC}
public-keys: ${JSON.stringify(keys.map(key => `${key}\n`))}
vendor_data: "Content-Type: multipart/mixed\\n"
`

export const SERVICES: Record<string, Description> = {
  hetzner: {
    dmi: { sys_vendor: 'Hetzner' },
    paths: server => ({
      '/hetzner/v1/metadata': hetzner(server),
      '/hetzner/v1/metadata/private-networks': `- ip: ${PRIVATE}\n  alias_ips: []\n  mac_address: ${MACS[1]}\n`,
      '/hetzner/v1/userdata': server.userData ?? '',
    }),
  },
  digitalocean: {
    dmi: { sys_vendor: 'DigitalOcean' },
    paths: ({ name, keys, userData }) => ({
      '/metadata/v1/user-data': userData ?? '',
      '/metadata/v1.json': {
        hostname: name,
        user_data: userData,
        public_keys: keys,
        dns: { nameservers: ['198.51.100.53'] },
        interfaces: {
          public: [
            {
              mac: MACS[0],
              ipv4: { ip_address: PUBLIC, netmask: '255.255.255.0', gateway: '203.0.113.1' },
              ipv6: { ip_address: IPV6, cidr: 64, gateway: '2001:db8:5::2' },
              anchor_ipv4: { ip_address: '10.17.0.5', netmask: '255.255.0.0', gateway: '10.17.0.1' },
            },
          ],
          private: [
            { mac: MACS[1], ipv4: { ip_address: PRIVATE, netmask: '255.255.0.0', gateway: '10.1.0.1' } },
          ],
        },
      },
    }),
  },
  gce: {
    dmi: { sys_vendor: 'Google', product_name: 'Google Compute Engine' },
    demands: [{ 'metadata-flavor': 'Google' }, 403],
    paths: ({ name, keys: [own, ...others], userData }) => ({
      [`${GCE}/instance/attributes/user-data`]: userData,
      [`${GCE}/instance/hostname`]: `${name}.northamerica-northeast1-a.c.a-project-with-a-long-name.internal`,
      [`${GCE}/instance/attributes/ssh-keys`]: own && `ann:${own}`,
      [`${GCE}/project/attributes/ssh-keys`]: others.map(key => `bob:${key}`).join('\n') || undefined,
      [`${GCE}/instance/network-interfaces/0/ip`]: PRIVATE,
      [`${GCE}/instance/network-interfaces/0/access-configs/0/external-ip`]: PUBLIC,
    }),
  },
  azure: {
    dmi: { chassis_asset_tag: '7783-7084-3265-9085-8269-3286-77' },
    demands: [{ metadata: 'true' }, 400],
    paths: ({ name, keys, userData }) => ({
      [`${AZURE}/compute/userData?api-version=2021-01-01&format=text`]: base64(userData) ?? '',
      [`${AZURE}/compute/name?api-version=2017-08-01&format=text`]: name.replace('-', '_'),
      [`${AZURE}/compute/publicKeys?api-version=2021-02-01`]: keys.map(key => ({ keyData: `${key}\r\n` })),
      [`${AZURE}/network?api-version=2021-02-01`]: {
        interface: [
          {
            ipv4: { ipAddress: [{ privateIpAddress: PRIVATE, publicIpAddress: PUBLIC }] },
            ipv6: { ipAddress: [] },
          },
        ],
      },
    }),
  },
  vultr: {
    dmi: { sys_vendor: 'Vultr' },
    demands: [{ 'metadata-token': 'cloudinit' }, 403],
    paths: ({ name, keys, userData }) => ({
      '/user-data/user-data': userData,
      '/v1/hostname': name,
      '/v1/public-keys': keys.join('\n'),
      '/v1.json': {
        interfaces: [
          { mac: MACS[0], ipv4: { address: PUBLIC, netmask: '255.255.254.0' }, ipv6: { address: IPV6 } },
          { mac: MACS[1], mtu: 1450, ipv4: { address: PRIVATE, netmask: '255.255.240.0', gateway: '' } },
        ],
      },
    }),
  },
  scaleway: {
    dmi: { sys_vendor: 'Scaleway' },
    host: '169.254.42.42',
    paths: ({ name, keys, userData }) => ({
      '/user_data/cloud-init': userData,
      '/conf?format=json': {
        hostname: name,
        ssh_public_keys: keys.map(key => ({ key })),
        public_ip: { address: PUBLIC },
        private_ip: PRIVATE,
      },
    }),
  },
  oracle: {
    dmi: { sys_vendor: 'QEMU', chassis_asset_tag: 'OracleCloud.com' },
    demands: [{ authorization: 'Bearer Oracle' }, 401],
    paths: ({ name, keys, userData }) => ({
      '/opc/v2/instance/metadata/user_data': base64(userData),
      '/opc/v2/instance/': { hostname: name, metadata: { ssh_authorized_keys: keys.join('\n') } },
      '/opc/v2/vnics/': [{ privateIp: PRIVATE, macAddr: MACS[0] }],
    }),
  },
  akamai: {
    dmi: { sys_vendor: 'Linode' },
    demands: [{ 'metadata-token': TOKEN }, 401],
    token: ['/v1/token', 'metadata-token-expiry-seconds'],
    paths: ({ name, keys, userData }) => ({
      '/v1/user-data': base64(userData) ?? '',
      '/v1/instance': { label: name },
      '/v1/ssh-keys': { users: { root: keys.length > 0 ? keys : null } },
      '/v1/network': {
        ipv4: { public: [`${PUBLIC}/32`], private: [`${PRIVATE}/32`] },
        ipv6: { slaac: `${IPV6}/128` },
      },
    }),
  },
  aws: {
    dmi: { sys_vendor: 'Amazon EC2' },
    demands: [{ 'x-aws-ec2-metadata-token': TOKEN }, 401],
    token: ['/latest/api/token', 'x-aws-ec2-metadata-token-ttl-seconds'],
    paths: ({ name, keys, userData }) => ({
      ...EC2_ADDRESSES,
      '/2009-04-04/user-data': userData,
      '/latest/meta-data/ipv6': IPV6,
      [`${EC2}/hostname`]: name,
      [`${EC2}/public-keys`]: keys.map((_, index) => `${index}=key`).join('\n') || undefined,
      ...Object.fromEntries(keys.map((key, index) => [`${EC2}/public-keys/${index}/openssh-key`, key])),
    }),
  },
  openstack: {
    dmi: { sys_vendor: 'QEMU', chassis_asset_tag: 'OpenTelekomCloud' },
    paths: ({ name, keys, userData }) => ({
      ...EC2_ADDRESSES,
      '/openstack/latest/user_data': userData,
      '/openstack/latest/meta_data.json': { hostname: name, public_keys: { ...keys } },
      '/openstack/latest/network_data.json': {
        links: [{ id: 'tap1', type: 'ovs', ethernet_mac_address: MACS[1] }],
        networks: [{ type: 'ipv4', link: 'tap1', ip_address: PRIVATE, netmask: '255.255.255.0' }],
      },
    }),
  },
}
