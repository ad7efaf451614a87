// The site's addresses. All are reserved for documentation (RFC 5737, RFC 3849).

export type NetworkKind = 'dhcp' | 'static'

/** The name server and time server. Like the next two, it is behind the gateway. */
export const NAME_SERVER = '198.51.100.53'
/** The address from which servers see the user's connections come. */
export const USER_COMPUTER = '198.51.100.2'
/** The address of the host's ports that a test has exposed. */
export const SERVICES = '198.51.100.10'
export const OUTSIDE_NETWORK = '198.51.100.0/24'

export const SERVERS_MAX = 9

const NETWORKS = { dhcp: '203.0.113', static: '192.0.2' }

/** `Link` is what the hoster assigns to a server's network card. */
export interface Link {
  network: NetworkKind
  mac: string
  address: string
  gateway: string
  /** Only a static server configures it. Nothing routes IPv6. */
  address6: string
}

/** `linkOf` returns the link of the server with this number, from 1 to `SERVERS_MAX`. */
export function linkOf(number: number, network: NetworkKind): Link {
  return {
    network,
    mac: `52:54:00:00:00:1${number}`,
    address: `${NETWORKS[network]}.1${number}`,
    gateway: `${NETWORKS[network]}.1`,
    address6: `2001:db8:0:1${number}::2`,
  }
}
