// The block that this machine holds, as /var/lib/mesh/lease.json has it.

import { fieldsIn } from '#lib/object.ts'
import { contains, isNetwork, isUnicast } from '../core/address.ts'
import { isPort } from '../names/report.ts'
import type { Pool } from './pool.ts'

/** `Holding` has all that Docker and flannel need to start while etcd is away. */
export interface Holding extends Pick<Pool, 'prefix' | 'network' | 'flannelPort'> {
  readonly block: string
  /** Whether the mesh masquerades what leaves the network, as flannel's `ip_masq` asks. */
  readonly masquerades: boolean
}

/** `encodeHolding` returns the text of the file. */
export function encodeHolding({ block, network, prefix, flannelPort, masquerades }: Holding): string {
  return `${JSON.stringify({ format: 1, block, network, prefix, flannelPort, masquerades })}\n`
}

/** `decodeHolding` gives undefined for a damaged file. That loses nothing, since etcd has the lease. */
export function decodeHolding(text: string): Holding | undefined {
  const { format, block, network, prefix, flannelPort, masquerades } = fieldsIn(text)
  if (format !== 1 || !isNetwork(block) || !isNetwork(network)) return undefined
  if (!isUnicast(network) || !contains(network, block)) return undefined
  if (typeof prefix !== 'string' || typeof masquerades !== 'boolean') return undefined
  return flannelPort === null || isPort(flannelPort)
    ? { block, network, prefix, flannelPort, masquerades }
    : undefined
}
