import { ARCHITECTURES, type Arch, DEFAULT_ARCH } from '#lib/architecture.ts'

export interface Card {
  name: string
  address: string
  netmask: string
}

const LOADERS_FOLDER = '/usr/lib/ipxe'

/**
 * The configuration by which dnsmasq sends machines to the boot server. It gives out no addresses: the DHCP server that
 * is there already does.
 */
export function dnsmasqConfig(card: Card, port: number, arch: Arch = DEFAULT_ARCH): string {
  const network = networkOf(card.address, card.netmask)
  const kinds = Object.entries(ARCHITECTURES[arch].pxeLoaders)
  return [
    '# Sends machines that start from the network to `orlop pxe`, beside the DHCP server that is there.',
    `# Needs Debian's packages dnsmasq and ipxe.`,
    '# port=0 turns its name service off: set DNSMASQ_EXCEPT=lo in /etc/default/dnsmasq, or this host may ask it for names.',
    'port=0',
    `interface=${card.name}`,
    'bind-interfaces',
    `dhcp-range=${network},proxy`,
    'dhcp-userclass=set:ipxe,iPXE',
    ...kinds.map(([kind, loader]) => `pxe-service=tag:!ipxe,${kind},"Orlop",${loader}`),
    ...kinds.map(([kind]) => `pxe-service=tag:ipxe,${kind},"Orlop",http://${card.address}:${port}/boot.ipxe`),
    'enable-tftp',
    `tftp-root=${LOADERS_FOLDER}`,
  ].join('\n')
}

function networkOf(address: string, netmask: string): string {
  const mask = netmask.split('.').map(Number)
  return address
    .split('.')
    .map((part, index) => Number(part) & (mask[index] ?? 0))
    .join('.')
}
