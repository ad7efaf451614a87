// The site's addresses. All are reserved for documentation (RFC 5737, RFC 3849) or private.

/** `nat` is a private address by DHCP, which the hoster maps to a public one. */
export type NetworkKind = 'dhcp' | 'static' | 'nat'

/** The name server and time server. Like the next two, it is behind the gateway. */
export const NAME_SERVER = '198.51.100.53'
/** The address from which servers see the user's connections come. */
export const USER_COMPUTER = '198.51.100.2'
/** The address of the host's ports that a test has exposed. */
export const SERVICES = '198.51.100.10'
export const OUTSIDE_NETWORK = '198.51.100.0/24'

export const SERVERS_MAX = 9

const NETWORKS = { dhcp: '203.0.113', static: '192.0.2', nat: '203.0.113' }
const BEHIND_NAT = '172.31.16'

/** `Link` is what the hoster assigns to a server's network card. */
export interface Link {
  network: NetworkKind
  mac: string
  /** The public address. */
  address: string
  /** The address that the card has. */
  ownAddress: string
  gateway: string
  /** Only a static server configures it. Nothing routes IPv6. */
  address6: string
  /** The second card, if one is ordered. Its network joins the servers, and has no gateway. */
  second: { mac: string; address: string }
}

/** `linkOf` returns the link of the server with this number, from 1 to `SERVERS_MAX`. */
export function linkOf(number: number, network: NetworkKind): Link {
  const own = network === 'nat' ? BEHIND_NAT : NETWORKS[network]
  return {
    network,
    mac: `52:54:00:00:00:1${number}`,
    address: `${NETWORKS[network]}.1${number}`,
    ownAddress: `${own}.1${number}`,
    gateway: `${own}.1`,
    address6: `2001:db8:0:1${number}::2`,
    second: { mac: `52:54:00:00:01:1${number}`, address: `10.7.0.1${number}` },
  }
}
