// The part of the kernel's configuration that the mesh owns. `plan.ts` says what it should be, `read.ts` what it is,
// and `changes.ts` how to get from one to the other.

import { NO_TABLE, type Table } from './table.ts'

/** The routing table of machines' addresses. The plain ports bypass it. */
export const MACHINES_TABLE = 2382
/** The routing table of blocks and guests, which only a tunnel reaches. */
export const TUNNEL_TABLE = 2383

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
export const END_RULE = `pref ${PREFERENCE.end} nop`

/** `plainRule` lets the packets of a port jump over `MACHINES_RULE`. */
export function plainRule(protocol: 'tcp' | 'udp', side: 'sport' | 'dport', port: number): string {
  // By number, since names need /etc/protocols.
  return `pref ${PREFERENCE.plain} ipproto ${protocol === 'tcp' ? 6 : 17} ${side} ${port} goto ${PREFERENCE.end}`
}
