import { DRIVE_METADATA, DRIVE_NETWORK, DRIVE_USER_DATA } from '../configdrive.ts'
import { EC2_TOKEN, EC2_TOKEN_HEADER, EC2_TOKEN_LIFE, EC2_USER_DATA } from '../ec2.ts'
import { decodeCustomData } from '../waagent.ts'
import type { Cloud } from './cloud.ts'
import { base64, data, either, field, optional, text } from './lookups.ts'
import {
  akamaiCards,
  akamaiVlanAddresses,
  cards,
  digitalOceanCards,
  networkConfig,
  networkData,
  oracleCards,
  vultrCards,
} from './networks.ts'
import {
  AZURE_NETWORK,
  AZURE_PRIVATE,
  azureHealth,
  azureStandardAddresses,
  ec2Hostname,
  ec2Keys,
  GCE_INSTANCE,
  gceKeys,
  gceUserData,
  SCALEWAY,
  scalewayKeys,
  scalewayLease,
} from './quirks.ts'

/** The address of most metadata services. */
export const LINK_LOCAL = 'http://169.254.169.254/'
export const EC2_LOGIN = {
  path: EC2_TOKEN,
  headers: { [EC2_TOKEN_LIFE.name]: EC2_TOKEN_LIFE.value },
  header: EC2_TOKEN_HEADER,
  isRequired: false,
}

const HETZNER = 'hetzner/v1/metadata'
const DROPLET = 'metadata/v1.json'
const GCE_CARD = `${GCE_INSTANCE}/network-interfaces/0`
const AZURE = 'metadata/instance/compute'
const ORACLE = 'opc/v2/instance/'
const VNICS = 'opc/v2/vnics/'
const EC2_PUBLIC = text(optional('2009-04-04/meta-data/public-ipv4'))
const EC2_PRIVATE = text(optional('2009-04-04/meta-data/local-ipv4'))
const akamai = (name: string) => ({ path: `v1/${name}`, headers: { Accept: 'application/json' } })

/** `CLOUDS` describes each cloud's metadata service (docs/clouds.md, "What is read"). The first row that fits counts. */
export const CLOUDS: readonly Cloud[] = [
  {
    name: 'Hetzner',
    ids: ['hetzner'],
    firmware: { vendor: /^Hetzner$/ },
    isVirtualOnly: true,
    bases: [LINK_LOCAL],
    // Its API takes only text, so people encode what they have compressed.
    userData: session => data('hetzner/v1/userdata')(session).then(decodeCustomData),
    hostname: field(HETZNER, 'hostname'),
    keys: field(HETZNER, 'public-keys.*'),
    public: [field(HETZNER, 'public-ipv4', 'network-config.config.0.subnets.*.address')],
    private: [field(optional(`${HETZNER}/private-networks`), '*.ip')],
    network: networkConfig(HETZNER, 'network-config'),
  },
  {
    name: 'DigitalOcean',
    ids: ['digitalocean'],
    firmware: { vendor: /^DigitalOcean$/ },
    bases: [LINK_LOCAL],
    userData: data('metadata/v1/user-data'),
    hostname: field(DROPLET, 'hostname'),
    keys: field(DROPLET, 'public_keys.*'),
    public: [field(DROPLET, 'interfaces.public.*.ipv4.ip_address', 'interfaces.public.*.ipv6.ip_address')],
    private: [field(DROPLET, 'interfaces.private.*.ipv4.ip_address')],
    network: cards(DROPLET, digitalOceanCards),
  },
  {
    name: 'GCE',
    ids: ['gce', 'gcp'],
    firmware: { product: /^Google Compute Engine$/ },
    bases: [LINK_LOCAL],
    headers: { 'Metadata-Flavor': 'Google' },
    userData: gceUserData,
    hostname: text(`${GCE_INSTANCE}/hostname`),
    keys: gceKeys,
    public: [text(optional(`${GCE_CARD}/access-configs/0/external-ip`))],
    private: [text(`${GCE_CARD}/ip`)],
  },
  {
    name: 'Azure',
    ids: ['azure'],
    firmware: { assetTag: /^7783-7084-3265-9085-8269-3286-77$/ },
    bases: [LINK_LOCAL],
    headers: { Metadata: 'true' },
    userData: base64(data(`${AZURE}/userData?api-version=2021-01-01&format=text`, { isOptional: false })),
    discFile: 'CustomData.bin',
    hostname: text(`${AZURE}/name?api-version=2017-08-01&format=text`),
    keys: field(`${AZURE}/publicKeys?api-version=2021-02-01`, '*.keyData'),
    public: [
      either(field(AZURE_NETWORK, 'interface.0.*.ipAddress.*.publicIpAddress'), azureStandardAddresses),
    ],
    private: [AZURE_PRIVATE],
    // The kernel bonds an SR-IOV card to the synthetic one, which alone may have the address.
    networkFiles: [
      {
        name: '00-azure-sriov.network',
        content: '[Match]\nDriver=mlx4_en mlx5_core mana\n\n[Link]\nUnmanaged=yes\n',
      },
    ],
    ready: {
      endpoint: {
        bases: ['http://168.63.129.16/'],
        headers: { 'x-ms-version': '2012-11-30', 'x-ms-agent-name': 'orlop-cloudinit' },
      },
      message: azureHealth,
    },
  },
  {
    name: 'Vultr',
    ids: ['vultr'],
    firmware: { vendor: /^Vultr$/ },
    bases: [LINK_LOCAL],
    headers: { 'Metadata-Token': 'cloudinit' },
    userData: data('user-data/user-data'),
    hostname: text(optional('v1/hostname')),
    keys: text(optional('v1/public-keys')),
    public: [field('v1.json', 'interfaces.0.ipv4.address', 'interfaces.0.ipv6.address')],
    private: [field('v1.json', 'interfaces.1.ipv4.address')],
    network: cards('v1.json', vultrCards),
  },
  {
    name: 'Scaleway',
    ids: ['scaleway'],
    firmware: { vendor: /^Scaleway$/ },
    bases: ['http://169.254.42.42/', 'http://[fd00:42::42]/'],
    userData: data('user_data/cloud-init', { isPrivileged: true }),
    hostname: field(SCALEWAY, 'hostname'),
    keys: scalewayKeys,
    public: [field(SCALEWAY, 'public_ip.address', 'public_ips.*.address')],
    private: [either(field(SCALEWAY, 'private_ip'), scalewayLease)],
    ready: {
      message: async () => ({
        method: 'PATCH',
        path: 'state',
        type: 'application/json',
        body: '{"state_detail":"booted"}',
      }),
    },
  },
  {
    name: 'Oracle',
    ids: ['oracle', 'oraclecloud'],
    firmware: { assetTag: /^OracleCloud\.com$/ },
    bases: [LINK_LOCAL],
    headers: { Authorization: 'Bearer Oracle' },
    userData: base64(data(`${ORACLE}metadata/user_data`)),
    hostname: field(ORACLE, 'hostname'),
    keys: field(ORACLE, 'metadata.ssh_authorized_keys'),
    public: [field(VNICS, '0.ipv6Addresses.*')],
    private: [field(VNICS, '0.privateIp')],
    network: cards(VNICS, oracleCards),
  },
  {
    name: 'Akamai',
    ids: ['akamai', 'linode'],
    firmware: { vendor: /^(Linode|Akamai)$/ },
    bases: [LINK_LOCAL],
    token: {
      path: 'v1/token',
      headers: { 'Metadata-Token-Expiry-Seconds': '300' },
      header: 'Metadata-Token',
      isRequired: true,
    },
    userData: base64(data('v1/user-data')),
    hostname: field(akamai('instance'), 'label'),
    keys: field(akamai('ssh-keys'), 'users.*.*'),
    public: [field(akamai('network'), 'ipv4.public.*', 'ipv6.slaac')],
    private: [field(akamai('network'), 'ipv4.private.*'), akamaiVlanAddresses(akamai('network'))],
    network: cards(akamai('network'), akamaiCards),
  },
  {
    name: 'AWS',
    ids: ['aws', 'ec2', 'ec2-compat', 'ami'],
    firmware: { any: /\bamazon\b/i },
    hasFullDrive: true,
    bases: [LINK_LOCAL, 'http://[fd00:ec2::254]/'],
    token: EC2_LOGIN,
    userData: data(EC2_USER_DATA),
    hostname: ec2Hostname,
    keys: ec2Keys,
    public: [EC2_PUBLIC, text(optional('latest/meta-data/ipv6'))],
    private: [EC2_PRIVATE],
  },
  {
    name: 'OpenStack',
    ids: ['openstack'],
    firmware: {
      any: /\bopenstack\b/i,
      assetTag: /^(OpenTelekomCloud|HUAWEICLOUD|SAP CCloud VM|OpenStack (Nova|Compute))$/,
    },
    hasFullDrive: true,
    bases: [LINK_LOCAL],
    token: EC2_LOGIN,
    isLenient: true,
    userData: either(data(DRIVE_USER_DATA), data(EC2_USER_DATA)),
    hostname: either(field(optional(DRIVE_METADATA), 'hostname'), ec2Hostname),
    keys: either(field(optional(DRIVE_METADATA), 'public_keys.*'), ec2Keys),
    public: [EC2_PUBLIC],
    private: [EC2_PRIVATE],
    network: networkData(optional(DRIVE_NETWORK)),
  },
]

/** The cloud that has this among its ids. */
export function cloudNamed(id: string | undefined): Cloud | undefined {
  return CLOUDS.find(({ ids }) => ids.includes(id ?? ''))
}
