/*
 * The routes of appd about DNS. Times are in milliseconds since 1970. No answer has the token.
 *
 *   GET  /v1/dns        DnsBody; it asks only etcd
 *   POST /v1/dns/plan   DnsChange, lines to DnsPlan; it only reads at the provider
 *   POST /v1/dns        DnsChange, lines to DnsBody; a new token is tried first, and if it fails nothing is stored
 */

import type { Account } from './account.ts'

export const DNS_PATH = '/v1/dns'

/** A field that is absent leaves its setting as it is. */
export interface DnsChange {
  /** With null the cluster forgets its token and its names, and all records stay. */
  account?: Account | null
  /** The names that are followed without a route. It replaces all. */
  names?: string[]
  /** By machine, as an ID or a name, the address of its visitors; `''` removes it. */
  addresses?: Record<string, string>
  /** By machine ID, the addresses of the cluster's folder. They replace those that it gave before. */
  folder?: Record<string, string>
  /** By name, the foreign addresses that the cluster's are to replace. A plan ignores them, and says which they are. */
  take?: Record<string, string[]>
}

export interface DnsPlan {
  lines: string[]
  /** The `take` for the change: just the addresses that the lines name. */
  take: Record<string, string[]>
}

export interface DnsBody {
  /** Absent while no token is set. */
  provider?: string
  /** The cluster is a trial of `recover`, and changes no record. */
  isTrial?: true
  names: NameBody[]
  machines: AddressBody[]
  /** The oldest failure that lasts. After ten minutes it `isLasting`. */
  failure?: { why: string; since: number; retryAt: number; isLasting: boolean }
}

export interface NameBody {
  name: string
  /**
   * `followed`: the cluster sets its A records. `alias`: it is a CNAME of such a name. `foreign`: it leads elsewhere.
   * `outside`: no zone of the token has it. `unknown`: its zone has not been read yet.
   */
  kind: 'followed' | 'alias' | 'foreign' | 'outside' | 'unknown'
  /** Those of the cluster that it has. */
  addresses: string[]
  /** Why it is not followed, or what else its owner should know. */
  notes: string[]
  changedAt?: number
  /** The zone may not have these addresses yet, or may still have others. */
  isChanging?: true
  /** The provider's name servers may not have its last change yet. */
  isSettling?: true
  /** Those of the addresses that the zone lacked at its last reading. */
  adding?: string[]
  /** Its route has gone, and its records follow at this time. */
  deletedAt?: number
}

export interface AddressBody {
  id: string
  /** Absent while the machine is unreachable. */
  name?: string
  /** Absent if no address is known that its visitors could use. */
  address?: string
  isServing: boolean
}
