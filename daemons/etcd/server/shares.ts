import { DEFAULT_LIMITS } from '#lib/http/limits.ts'

/** The peer port gets this many connections however low the file limit is: for members, and for member queries. */
const PEERS_MIN = 64
const PEERS_MAX = 1024
/** The peer port gets one in this many of all connections. */
const PEERS_PART = 16

/** `Shares` says how many may be connected to each port at once. */
export interface Shares {
  clients: number
  peers: number
}

/**
 * `connectionShares` divides a member's connections, so that neither port can starve the other or the disk.
 *
 * @param all the connections available for clients; the process reserves `PEERS_MIN` beyond these
 */
export function connectionShares(all: number): Shares {
  const peers = Math.min(PEERS_MAX, Math.max(PEERS_MIN, Math.floor(all / PEERS_PART)))
  return { peers, clients: Math.min(DEFAULT_LIMITS.connectionsMax, all - (peers - PEERS_MIN)) }
}
