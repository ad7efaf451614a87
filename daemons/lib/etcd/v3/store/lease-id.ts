import { hash } from 'node:crypto'

const CHANCE_BITS = 32n

/**
 * `leaseId` returns the ID of a new lease for a key. Its upper half is a hash of path and TTL, so any client can tell a
 * key's own lease from one that the key only lives with. Renewing the latter would keep a dead owner alive.
 *
 * @param chance 32 random bits
 */
export function leaseId(path: string, ttlSeconds: number, chance: number): bigint {
  return (markOf(path, ttlSeconds) << CHANCE_BITS) | BigInt(chance)
}

/** `isLeaseOf` tells whether a lease was granted for this key with this TTL. */
export function isLeaseOf(lease: bigint, path: string, ttlSeconds: number): boolean {
  return lease >> CHANCE_BITS === markOf(path, ttlSeconds)
}

/** The mark has 31 bits and is not 0, since IDs are positive. */
function markOf(path: string, ttlSeconds: number): bigint {
  return BigInt(hash('sha256', `${ttlSeconds} ${path}`, 'buffer').readUInt32BE() >>> 1 || 1)
}
