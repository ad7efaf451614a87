// The part of the kernel's configuration that the mesh owns. `plan.ts` says what it should be, `read.ts` what it is,
// and `changes.ts` how to get from one to the other.

import { NO_TABLE, type Table } from './table.ts'

/** The routing table of machines' addresses. The plain ports bypass it. */
export const MACHINES_TABLE = 2382
/** The routing table of blocks and guests, which only a tunnel reaches. */
export const TUNNEL_TABLE = 2383
/** The routing table of machines that are up, and whose address may be reachable only through their tunnel. */
export const SSH_TABLE = 2381
/** This bit in the mark of a packet keeps it out of `MACHINES_TABLE`. Tailscale, Calico and wg-quick do not use it. */
export const WIRE_MARK = '0x10'
export const SSH_PORT = 22

export interface Link {
  isUp: boolean
  mtu: number
  /** Each is a /32. */
  addresses: readonly string[]
  port: number
  /** Whether it has this machine's key. */
  hasKey: boolean
}

export interface Tunnel {
  /** The peer's public key. */
  key: string
  /** Sorted, each with its prefix length. */
  allowedIps: readonly string[]
  /** `ADDRESS:PORT`; undefined if the peer has to call first. */
  endpoint: string | undefined
  /** 0 for none. */
  keepaliveSeconds: number
}

export interface Route {
  /** With its prefix length. */
  to: string
  table: number
  source: string
}

export interface KernelConfig {
  /** Undefined if it does not exist. */
  link: Link | undefined
  tunnels: readonly Tunnel[]
  routes: readonly Route[]
  /** Routing rules in the words of `ip rule add`, in the order in which to add them. */
  rules: readonly string[]
  table: Table
}

export interface Plan extends KernelConfig {
  link: Link
}

export const NOTHING: KernelConfig = { link: undefined, tunnels: [], routes: [], rules: [], table: NO_TABLE }

const PREFERENCE = { tunnel: 2380, plain: 2381, machines: 2382, end: 2383 }

export const TUNNEL_RULE = `pref ${PREFERENCE.tunnel} lookup ${TUNNEL_TABLE}`
export const MACHINES_RULE = `pref ${PREFERENCE.machines} lookup ${MACHINES_TABLE}`
export const SSH_RULE = `pref ${PREFERENCE.tunnel} fwmark 0/${WIRE_MARK} ipproto 6 dport ${SSH_PORT} lookup ${SSH_TABLE}`
export const WIRE_RULE = `pref ${PREFERENCE.plain} fwmark ${WIRE_MARK}/${WIRE_MARK} goto ${PREFERENCE.end}`
export const END_RULE = `pref ${PREFERENCE.end} nop`

/** `plainRule` lets the packets of a port jump over `MACHINES_RULE`. */
export function plainRule(protocol: 'tcp' | 'udp', side: 'sport' | 'dport', port: number): string {
  // A container may have the same port, and its replies belong in the tunnel.
  const from = side === 'sport' ? ' iif lo' : ''
  // By number, since names need /etc/protocols.
  return `pref ${PREFERENCE.plain}${from} ipproto ${protocol === 'tcp' ? 6 : 17} ${side} ${port} goto ${PREFERENCE.end}`
}
