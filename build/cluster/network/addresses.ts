// Which of its addresses each server has in the cluster.

import { isPublicAddress } from '#lib/dns/addresses.ts'
import { isInNetwork } from '../../../daemons/cloudinit/source/address.ts'
import type { Network } from './read.ts'

type Candidate = Network['addresses'][number]

const PRIVATE = ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16', '100.64.0.0/10']

/**
 * `reachedAt` is the IPv4 address that the user's ssh connects to, and `existing` has the addresses of the cluster's
 * machines so far. Each server must have a `source`.
 *
 * A single server takes a private address if it has one, and keeps `second` and `endpoint`. Then later ones reach it
 * from its own network and from elsewhere.
 */
export function chooseAddresses(
  servers: readonly { network: Network; reachedAt: string | undefined }[],
  existing: readonly string[],
): { address: string; second?: string; endpoint?: string }[] {
  const shared = sharedNetwork(
    servers.map(({ network }) => candidatesOf(network)),
    existing,
  )
  const isAlone = servers.length + existing.length === 1
  return servers.map(({ network, reachedAt = '' }, index) => {
    const { source = '' } = network
    const address = shared?.[index]?.address ?? source
    // Servers that are each behind a NAT of their own may all have one source, which then names none of them.
    const isUnique =
      servers.filter(other => other.network.source === source).length === 1 && !existing.includes(source)
    const isBehindNat = natAddressOf(network, reachedAt) !== undefined
    return {
      address,
      ...(address !== source && isUnique && { second: source }),
      ...(isBehindNat && (shared === undefined || isAlone) && { endpoint: reachedAt }),
    }
  })
}

/** `isPublic` is the name by which the commands know `isPublicAddress`. */
export const isPublic: (address: string) => boolean = isPublicAddress

/** `natAddressOf` returns the public address by which a server was reached, if the server itself does not have it. */
export function natAddressOf({ source, addresses }: Network, reachedAt = ''): string | undefined {
  const isOwn = reachedAt === source || addresses.some(({ address }) => address === reachedAt)
  return isPublic(reachedAt) && !isOwn ? reachedAt : undefined
}

/** The private addresses of a server, best first: those of a private card, then the source, then those beside it. */
function candidatesOf({ addresses, source = '' }: Network): Candidate[] {
  const rank = ({ address, reaches }: Candidate) => (address === source ? 1 : isIn(source, reaches) ? 2 : 0)
  // DigitalOcean's anchor address is on the public card, and looks shared, but reaches no other server. Equinix's
  // private address is on that card too, and differs by a route to a wider network.
  const isAnchor = ({ address, bits, reaches }: Candidate) =>
    !isIn(source, PRIVATE) &&
    isIn(source, reaches) &&
    !reaches.some(network => Number(network.split('/')[1]) < bits && isInNetwork(address, network))
  return addresses
    .filter(own => isIn(own.address, PRIVATE) && !isAnchor(own))
    .sort((a, b) => rank(a) - rank(b))
}

/** An address for each server such that all reach one another and the existing machines, if there are such. */
function sharedNetwork(servers: Candidate[][], existing: readonly string[]): Candidate[] | undefined {
  const reaches = (from: Candidate, to: string) =>
    from.address !== to && isIn(to, PRIVATE) && isIn(to, from.reaches)
  const [first = [], ...others] = servers.map(own =>
    own.filter(from => existing.every(to => reaches(from, to))),
  )
  for (const start of first) {
    const chosen = [start]
    for (const own of others) {
      const next = own.find(a => chosen.every(b => reaches(a, b.address) && reaches(b, a.address)))
      if (next !== undefined) chosen.push(next)
    }
    if (chosen.length === servers.length) return chosen
  }
  return undefined
}

function isIn(address: string, networks: readonly string[]): boolean {
  return networks.some(network => isInNetwork(address, network))
}
