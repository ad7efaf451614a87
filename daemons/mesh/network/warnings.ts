import { contains } from '../core/address.ts'
import type { View } from '../core/types.ts'
import type { Listing } from '../names/docker.ts'
import { collide } from './lease.ts'

/** `warningsOf` says where Docker's networks and the machines' blocks do not fit, and what to do. */
export function warningsOf(
  { self, peers }: Pick<View, 'self' | 'peers'>,
  block: string | undefined,
  { networks }: Listing,
): string[] {
  const warnings: string[] = []
  const ownerOf = (subnet: string) => peers.find(peer => peer.block !== null && collide(peer.block, subnet))
  if (self.claimed !== null && self.block === null) {
    const owner = ownerOf(self.claimed)
    const cause = owner === undefined ? "has a member's address" : `is ${owner.name}'s`
    warnings.push(`the block ${self.claimed} ${cause}: restart Docker for a new block`)
  }
  for (const { name, subnet } of networks) {
    if (block !== undefined && contains(block, subnet)) continue
    const owner = ownerOf(subnet)
    if (name === 'bridge') warnings.push('Docker is outside the mesh: restart it')
    // Docker keeps a network's subnet for ever, and the route to the block comes first.
    else if (owner !== undefined)
      warnings.push(
        `the Docker network ${name} overlaps the block of ${owner.name}: remove it and create it again`,
      )
  }
  return warnings
}
