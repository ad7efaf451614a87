// What the kernel should have. Every value has been validated by the core, or by the reader of flannel's leases.

import { splitEndpoint } from '../core/address.ts'
import { DOOR_PORT, isUp, type PeerView, type Settings, type View } from '../core/types.ts'
import {
  END_RULE,
  MACHINES_RULE,
  MACHINES_TABLE,
  type Plan,
  plainRule,
  type Route,
  SSH_PORT,
  SSH_RULE,
  SSH_TABLE,
  TUNNEL_RULE,
  TUNNEL_TABLE,
  type Tunnel,
  WIRE_RULE,
} from './config.ts'
import { connectionsTable } from './connections.ts'
import { type Containers, containerTable, DNS_ADDRESS, guardTable, NAMES_CHAINS } from './firewall.ts'
import { SOURCE_TABLE } from './paths.ts'
import { FIREWALL_OFF, type PolicyFacts, withPolicy } from './policy.ts'

export type { Containers }

/** It keeps the mapping of a NAT alive. */
const KEEPALIVE_SECONDS = 25

export interface MeshFacts {
  settings: Pick<Settings, 'ports' | 'plain'>
  view: View
  mtu: number
  /** The addresses of the machine's cards. */
  local: readonly string[]
  containers: Containers
  firewall?: PolicyFacts
}

export interface FlannelFacts {
  port: number
  mtu: number
  block: string
  peers: readonly { key: string; block: string; endpoint: string }[]
  containers: Containers
}

/** `plan` returns the configuration of a member of the mesh. */
export function plan({ settings, view, mtu, local, containers, firewall = FIREWALL_OFF }: MeshFacts): Plan {
  const { address, addresses } = view.self
  // A provider's NAT turns the public address into the private one, but not within the tunnel.
  const outer = addresses.filter(other => other !== address && !local.includes(other))
  const guarded = guardTable(settings, { ...view, own: addresses }, { outer, address })
  const filter = withPolicy(guarded, settings.ports, firewall)
  const limits = connectionsTable(firewall.trackedMax)
  // Towards a block that is routed but not in the range, Docker would masquerade a container as this machine, and
  // that block's gateway would let it use the guarded ports.
  const range = [...containers.range, ...view.peers.flatMap(({ block }) => block ?? [])]
  const network = containerTable({ ...containers, range })
  const bypasses = settings.plain.flatMap(port =>
    (['tcp', 'udp'] as const).flatMap(protocol => [
      plainRule(protocol, 'dport', port),
      // SSH comes by either way, and the mark of its connection tells which.
      ...(protocol === 'tcp' && port === SSH_PORT ? [] : [plainRule(protocol, 'sport', port)]),
    ]),
  )
  return {
    link: { isUp: true, hasKey: true, mtu, port: DOOR_PORT, addresses: [address, DNS_ADDRESS] },
    tunnels: view.peers.map(tunnelTo),
    routes: view.peers.flatMap(peer => routesTo(peer, address)),
    // In this order, SSH never goes into a tunnel for a moment.
    rules: [END_RULE, WIRE_RULE, ...bypasses, MACHINES_RULE, TUNNEL_RULE, SSH_RULE],
    table: {
      counters: filter.counters,
      sets: { ...filter.sets, ...network.sets, ...SOURCE_TABLE.sets, ...limits.sets },
      chains: {
        ...filter.chains,
        ...network.chains,
        ...SOURCE_TABLE.chains,
        ...NAMES_CHAINS,
        ...limits.chains,
      },
    },
  }
}

/** `planFlannel` returns the configuration of flannel without a secret: only blocks go into tunnels, and nothing is guarded. */
export function planFlannel({ port, mtu, block, peers, containers }: FlannelFacts): Plan {
  const source = block.split('/')[0]!
  return {
    link: { isUp: true, hasKey: true, mtu, port, addresses: [source] },
    tunnels: peers.map(({ key, block, endpoint }) => ({
      key,
      allowedIps: [block],
      endpoint,
      keepaliveSeconds: KEEPALIVE_SECONDS,
    })),
    routes: peers.map(({ block }) => ({ to: block, table: TUNNEL_TABLE, source })),
    rules: [TUNNEL_RULE],
    table: containerTable(containers),
  }
}

function tunnelTo({ key, addresses, block, endpoint, state }: PeerView): Tunnel {
  return {
    key,
    allowedIps: [...addresses.map(address => `${address}/32`), ...(block === null ? [] : [block])].sort(),
    endpoint: endpoint ?? undefined,
    keepaliveSeconds: state === 'guest' ? 0 : KEEPALIVE_SECONDS,
  }
}

function routesTo({ address, addresses, block, endpoint, routed, state }: PeerView, source: string): Route[] {
  const table = state === 'guest' ? TUNNEL_TABLE : MACHINES_TABLE
  const routes = routed ? addresses.map(address => ({ to: `${address}/32`, table, source })) : []
  // A machine at another site has an address to which no route leads. Only a knock at the address shows that one does.
  const isNear = endpoint !== null && splitEndpoint(endpoint).host === address
  if (isUp(state) && !isNear) routes.push({ to: `${address}/32`, table: SSH_TABLE, source })
  return block === null ? routes : [...routes, { to: block, table: TUNNEL_TABLE, source }]
}
