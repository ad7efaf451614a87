// Which connections with a member's address stay outside the tunnel (docs/protocols/mesh.md, "Outside the tunnel").
//
// A tunnel carries only packets between the addresses and blocks of its two machines. A member also calls other addresses
// that lead to a member: a floating address, a load balancer, anything behind a NAT gateway. Such a connection arrives on
// the wire, and its replies have to leave there. So it gets `WIRE_MARK`, which a routing rule lets pass the tunnel.

import { DOOR_PORT } from '../core/types.ts'
import { WIRE_MARK } from './config.ts'
import { drop } from './drops.ts'
import { LINK, setOf, type Table } from './table.ts'

const IS_MARKED = `ct mark & ${WIRE_MARK} != 0`
const UNMARK = `ct mark set ct mark & 0x${(~Number(WIRE_MARK) >>> 0).toString(16)}`
const IS_SYN = 'tcp flags & (syn | ack | fin | rst) == syn'
/** Linux gives clients the ports from here on. */
const EPHEMERAL_PORT_MIN = 32_768
const VRRP = 112

/** These chains are part of the guard. `forged` drops, unless the machine is open. */
export const WIRE_CHAINS: Table['chains'] = {
  // It comes after `net_in`, so that a packet which is dropped there marks no connection.
  wire: {
    hook: 'filter hook prerouting priority -149',
    rules: [
      `udp dport ${DOOR_PORT} accept`,
      // Only the tunnel proves its source. A mark on its connection was planted by a forger.
      `iifname "${LINK}" ${IS_MARKED} ip saddr @members ${UNMARK}`,
      `${IS_MARKED} goto keep_on_wire`,
      'iifname @inside accept',
      'ip saddr @members goto member_on_wire',
    ],
  },
  member_on_wire: {
    hook: undefined,
    rules: [
      'meta l4proto { tcp, udp } ct original proto-dst @plain goto keep_on_wire',
      // Anybody may report an error, and so may a member that is a router.
      'meta l4proto icmp ct state related accept',
      // keepalived moves floating addresses, and speaks only on its card.
      `ip protocol ${VRRP} accept`,
      // No connection of the tunnel has this destination. `input` and `forward` guard its ports.
      'ip daddr != @own goto keep_on_wire',
      // The rest came by a load balancer or a provider's NAT, or is forged. It may begin a connection, but not join one.
      'ct status confirmed goto forged',
      'tcp dport @ports goto forged',
      `${IS_SYN} goto keep_on_wire`,
      'icmp type echo-request goto keep_on_wire',
      // UDP does not tell a request from a reply. With other ports, this machine's next request could pass for the reply
      // to a forged one, and leave unencrypted.
      `udp sport >= ${EPHEMERAL_PORT_MIN} udp dport < ${EPHEMERAL_PORT_MIN} goto keep_on_wire`,
      'goto forged',
    ],
  },
  keep_on_wire: {
    hook: undefined,
    rules: [`ct mark set ct mark | ${WIRE_MARK}`, `meta mark set meta mark | ${WIRE_MARK}`],
  },
}

/** These need the tunnel, and the containers' set `range`. */
export const SOURCE_TABLE: Table = {
  sets: { routed: setOf('type ifname . ipv4_addr; flags dynamic; timeout 1d; size 4096;', undefined) },
  chains: {
    wire_out: {
      hook: 'route hook output priority -150',
      rules: [
        // A forger can plant a connection whose reply has the ports of this machine's next one.
        `${IS_SYN} ct direction reply ${UNMARK}`,
        'tcp dport @ports accept',
        `${IS_MARKED} goto keep_on_wire`,
        `oifname "${LINK}" ip saddr != @own ip saddr != @range ct direction original goto keep_on_wire`,
      ],
    },
    // A router or load balancer on this machine may keep its clients' addresses or masquerade them, and that shows only
    // after routing. So the first such packet is lost, and later ones from its card to its member stay on the wire.
    wire_on: {
      hook: 'filter hook prerouting priority -80',
      rules: [
        'iifname . ip daddr @routed ct direction original update @routed { iifname . ip daddr } goto keep_on_wire',
      ],
    },
    tunnel_source: {
      hook: 'filter hook postrouting priority 110',
      rules: [
        `oifname != "${LINK}" accept`,
        'ip saddr @own accept',
        'ip saddr @range accept',
        // A container could forge its source, and so take its neighbours out of the tunnel.
        'iifname != @inside ip daddr @members update @routed { iifname . ip daddr }',
        `meta nfproto ipv4 ${drop('foreign')}`,
      ],
    },
  },
}
