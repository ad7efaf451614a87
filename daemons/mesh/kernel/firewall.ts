// The rules of the firewall (docs/protocols/mesh.md).

import { type Guard, POLL_PORT, type Settings } from '../core/types.ts'
import { type Classes, classTable } from './classes.ts'
import { DROPS, type Drop, drop } from './drops.ts'
import { WIRE_CHAINS } from './paths.ts'
import { LINK, type NftSet, setOf, type Table } from './table.ts'

/** What the firewall needs to know about containers. */
export interface Containers {
  /** Every block that this boot has seen. */
  range: readonly string[]
  block: string | undefined
  /** Subnets whose containers reach one another. No two pairs may overlap in both parts: nft refuses that. */
  pairs: readonly (readonly [theirs: string, ours: string])[]
  /** The addresses of the containers that may use guarded ports. */
  trusted: readonly string[]
  /** Docker's bridges that users have named. */
  bridges: readonly string[]
  /** Under flannel with `ip_masq`, its network: what leaves it is masqueraded. */
  masquerade: string | undefined
  /** Absent while Docker gives no listing. The kernel then keeps what it has, since the containers may run on. */
  classes?: Classes
}

/** Containers ask for names here, on port 53. */
export const DNS_ADDRESS = '169.254.53.53'
/** systemd-resolved listens on this port in its place, so that a container can publish port 53 on all addresses. */
export const DNS_PORT = 2385
/** Docker asks this address first. It leads to meshd's `NEARBY_PORT` where that can help, and else to systemd-resolved. */
export const NEARBY_ADDRESS = '169.254.53.54'
export const NEARBY_PORT = 2386
const DNS_ADDRESSES = `{ ${DNS_ADDRESS}, ${NEARBY_ADDRESS} }`

const ADDRESSES = 'type ipv4_addr;'
const NETWORKS = 'type ipv4_addr; flags interval; auto-merge;'
const PORTS = 'type inet_service;'
const INSIDE = ['lo', LINK, 'docker0', 'br-*', 'cni0']
const TO_RESOLVED = `ip daddr ${DNS_ADDRESSES} meta l4proto { tcp, udp } th dport 53 dnat ip to ${DNS_ADDRESS}:${DNS_PORT}`
const TO_CARD = 'dnat ip to ip daddr map @public'
/** The metadata service of clouds gives out the user-data, and so the secret. Azure's also serves DNS, which stays open. */
const METADATA = [
  'ip daddr { 169.254.169.254, 169.254.42.42, 168.63.129.16 } tcp dport { 80, 443, 32526 }',
  'ip6 daddr { fd00:ec2::254, fd00:42::42, fd00:a9fe:a9fe::1, fd20:ce::254, fd00:c1::a9fe:a9fe } tcp dport { 80, 443 }',
]

/** Every packet of a tunnel passes the chains twice, so they let it go before they look into a set. */
const NOT_TCP = 'meta l4proto != tcp accept'

const GUARD_CHAINS: Table['chains'] = {
  guard: {
    hook: undefined,
    rules: [
      'iif lo return',
      `iifname "${LINK}" ip saddr @members return`,
      // Even if it is allowed: any container of that member could have sent this, to a floating address.
      'ip saddr @members jump forged',
      'iifname @inside ip saddr @trusted return',
      'ip saddr @allowed return',
      'update @strangers { ip saddr }',
      'jump shut',
    ],
  },
  public: {
    hook: 'nat hook prerouting priority -90',
    rules: [`iifname "${LINK}" ${TO_CARD}`, `iifname @inside tcp dport @ports ${TO_CARD}`],
  },
  // etcd's clients use the URLs that it advertises, and by way of the provider they would come back as strangers.
  public_out: { hook: 'nat hook output priority -90', rules: [`tcp dport @ports ${TO_CARD}`] },
  input: {
    hook: 'filter hook input priority -10',
    rules: [
      NOT_TCP,
      `tcp dport ${POLL_PORT} iifname != "${LINK}" ${drop('guarded')}`,
      // Containers of other machines come through the tunnel too, and could use up the poll's connections.
      `tcp dport ${POLL_PORT} ip saddr != @members ${drop('guarded')}`,
      'tcp dport @ports jump guard',
    ],
  },
  // Docker masquerades containers, so other machines would take them for this one.
  forward: {
    hook: 'filter hook forward priority -10',
    rules: [
      'ct direction reply accept',
      `tcp dport ${POLL_PORT} ip daddr @members ${drop('guarded')}`,
      'tcp dport @ports ip daddr @members jump guard',
      ...METADATA.map(service => `${service} jump guard`),
      'ct status dnat meta l4proto tcp ct original proto-dst @ports jump guard',
    ],
  },
  // etcd believes whom it calls, so it may call only through a tunnel.
  output: {
    hook: 'filter hook output priority -10',
    rules: [
      NOT_TCP,
      'oifname @inside accept',
      // A packet that `public_out` has turned back still shows its former card here.
      'ct status dnat ct original ip daddr @outer accept',
      `ip daddr @members tcp dport ${POLL_PORT} ${drop('outgoing')}`,
      'ip daddr @allowed accept',
      'tcp sport @ports jump shut_out',
      'ct direction original tcp dport @ports jump shut_out',
    ],
  },
}

const ISOLATE = drop('isolated')

const CONTAINER_CHAINS: Table['chains'] = {
  net_in: {
    hook: 'filter hook prerouting priority -150',
    rules: [
      'iifname @inside accept',
      `ip saddr @range ${ISOLATE}`,
      `ip daddr @range ${ISOLATE}`,
      `ip daddr ${DNS_ADDRESSES} ${ISOLATE}`,
    ],
  },
  net_forward: {
    hook: 'filter hook forward priority -5',
    rules: [
      'ct state established,related accept',
      `oifname "${LINK}" ip daddr @range ip saddr != @block ${ISOLATE}`,
      `iifname "${LINK}" ip saddr @range ct status ! dnat ip saddr . ip daddr != @pairs ${ISOLATE}`,
    ],
  },
  net_out: {
    hook: 'filter hook postrouting priority 0',
    rules: [`oifname != @inside ip daddr @range ${ISOLATE}`],
  },
}

/** Their priority is ahead of Docker's, which would give these packets to a container that publishes port 53. */
export const NAMES_CHAINS: Table['chains'] = {
  // Programs on the default bridge ask by themselves, and some would not try a second server after a refusal.
  // mesh.service empties this chain when meshd ends, so that no question waits for it.
  names_nearby: {
    hook: 'nat hook prerouting priority -111',
    rules: [
      `iifname != "docker0" ip daddr ${NEARBY_ADDRESS} udp dport 53 dnat ip to ${DNS_ADDRESS}:${NEARBY_PORT}`,
    ],
  },
  names_in: { hook: 'nat hook prerouting priority -110', rules: [TO_RESOLVED] },
  names_out: { hook: 'nat hook output priority -110', rules: [TO_RESOLVED] },
}

/**
 * `guardTable` returns the sets and chains that keep strangers from the guarded ports. While the guard is open, it only
 * notes them.
 *
 * The tunnels' port is tracked like any other. A member that is a NAT gateway needs that, to tell its own tunnel to a
 * machine from that of a member behind it.
 *
 * @param nat the own addresses that no card has, and the one that they stand for; by default they stay
 */
export function guardTable(
  { ports, plain }: Pick<Settings, 'ports' | 'plain'>,
  guard: Guard,
  nat?: { outer: readonly string[]; address: string },
): Table {
  const translations = nat?.outer.map(other => `${other} : ${nat.address}`)
  const shut = (reason: Drop) => ({ hook: undefined, rules: guard.closed ? [drop(reason)] : [] })
  return {
    counters: Object.keys(DROPS),
    sets: {
      ports: setOf(PORTS, ports),
      plain: setOf(PORTS, plain),
      inside: { ...insideSet([]), isInitial: true },
      members: setOf(ADDRESSES, guard.members),
      own: setOf(ADDRESSES, guard.own),
      trusted: setOf(ADDRESSES, undefined),
      allowed: setOf(NETWORKS, guard.allowed),
      strangers: setOf(`${ADDRESSES} flags dynamic; timeout 10m; size 256;`, undefined),
      outer: setOf(ADDRESSES, nat?.outer),
      public: { ...setOf('type ipv4_addr : ipv4_addr;', translations), kind: 'map' },
    },
    chains: {
      shut: shut('guarded'),
      shut_out: shut('outgoing'),
      forged: shut('forged'),
      ...WIRE_CHAINS,
      ...GUARD_CHAINS,
    },
  }
}

/** `containerTable` returns the sets and chains that keep containers' networks apart, and their sources true. */
export function containerTable({
  range,
  block,
  pairs,
  trusted,
  bridges,
  masquerade,
  classes,
}: Containers): Table {
  const compose = classes && classTable(classes, { address: DNS_ADDRESS, port: NEARBY_PORT })
  // The priority is one before that of Docker's masquerading, and the first translation counts.
  const source = [`oifname "${LINK}" ip saddr @block ip daddr @range snat ip to ip saddr`]
  if (masquerade !== undefined) source.push(`ip saddr @block ip daddr != ${masquerade} masquerade`)
  return {
    counters: Object.keys(DROPS),
    sets: {
      inside: insideSet(bridges),
      trusted: setOf(ADDRESSES, trusted),
      range: setOf(NETWORKS, range),
      block: setOf(NETWORKS, block === undefined ? [] : [block]),
      pairs: setOf(
        'type ipv4_addr . ipv4_addr; flags interval;',
        pairs.map(pair => pair.join(' . ')),
      ),
      ...compose?.sets,
    },
    chains: {
      ...CONTAINER_CHAINS,
      net_source: { hook: 'nat hook postrouting priority 99', rules: source },
      ...compose?.chains,
    },
  }
}

function insideSet(bridges: readonly string[]): NftSet {
  const names = [...INSIDE, ...bridges].map(name => `"${name}"`)
  return setOf('type ifname; flags interval;', names)
}
