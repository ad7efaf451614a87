// Views of the mesh for tests of what follows from them.

import { createHash } from 'node:crypto'
import { DEFAULTS } from '../../daemons/mesh/core/settings.ts'
import type { PeerView } from '../../daemons/mesh/core/types.ts'
import type { Containers, MeshFacts } from '../../daemons/mesh/kernel/plan.ts'

export const NO_CONTAINERS: Containers = {
  range: [],
  block: undefined,
  pairs: [],
  trusted: [],
  bridges: [],
  masquerade: undefined,
}

/** `peerAt` returns the machine at 192.0.2.N, which is up. */
export function peerAt(number: number, more: Partial<PeerView> = {}): PeerView {
  const address = more.addresses?.[0] ?? `192.0.2.${number}`
  return {
    key: createHash('sha256').update(String(number)).digest('base64'),
    name: `core-${number}`,
    machine: '',
    address,
    addresses: [address],
    block: null,
    claimed: null,
    report: {},
    state: 'up',
    endpoint: `${address}:2382`,
    routed: true,
    ...more,
  }
}

/** `factsOf` describes the machine at 192.0.2.1 in a cluster with these peers, closed unless it is said otherwise. */
export function factsOf(
  peers: readonly PeerView[],
  { self = peerAt(1), closed = true, allowed = [], ...more }: Partial<MeshFacts & MeshFacts['view']> = {},
): MeshFacts {
  const view = { self, peers, closed, allowed, members: peers.flatMap(({ addresses }) => addresses) }
  return { settings: DEFAULTS, view, mtu: 1420, local: [self.address], containers: NO_CONTAINERS, ...more }
}
