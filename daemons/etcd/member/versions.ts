import type { MemberId } from '../raft/types.ts'
import type { ClusterMember, PeerStatistics } from './service.ts'

/** The cluster version from which on v3 is served, and the one of all releases before. */
export const V3_VERSION = '3.5.0'
const FIRST_VERSION = '3.4.0'

export interface VersionFacts {
  id: MemberId
  /** The highest cluster version that this member speaks. */
  own: string
  agreed: string | undefined
  members: readonly ClusterMember[]
  peers: readonly Pick<PeerStatistics, 'id' | 'version'>[]
  holdsV3: boolean
}

/**
 * `versionToAgree` returns the version that the cluster should have (docs/protocols/etcd.md, "Versions"): the lowest
 * that any member greets with. It does not rise while a member that has run before is unheard, and never falls below
 * what the stored data needs. A member that has never started has no say, or a new cluster would wait for its last one.
 */
export function versionToAgree({ id, own, agreed, members, peers, holdsV3 }: VersionFacts): string {
  let version = own
  for (const member of members) {
    if (member.id === id) continue
    const greeted = clusterVersionOf(peers.find(peer => peer.id === member.id)?.version)
    const limit = greeted ?? (member.name === '' ? own : (agreed ?? FIRST_VERSION))
    if (rankOf(limit) < rankOf(version)) version = limit
  }
  return holdsV3 && !knowsV3(version) ? V3_VERSION : version
}

/** `knowsV3` tells whether a program or a cluster of that version knows v3. */
export function knowsV3(version: string | undefined): boolean {
  return version !== undefined && rankOf(version) >= rankOf(V3_VERSION)
}

/** `predatesV3` tells whether a peer has greeted with a version that does not know v3. */
export function predatesV3(peer: Pick<PeerStatistics, 'version'> | undefined): boolean {
  const version = clusterVersionOf(peer?.version)
  return version !== undefined && !knowsV3(version)
}

/** `clusterVersionOf` makes `3.5.0` of `3.5.30`, and undefined of a greeting that is not a version. */
function clusterVersionOf(version: string | undefined): string | undefined {
  const prefix = /^\d{1,3}\.\d{1,3}\./.exec(version ?? '')?.[0]
  return prefix === undefined ? undefined : `${prefix}0`
}

function rankOf(version: string): number {
  const [major, minor] = version.split('.')
  return Number(major) * 1000 + Number(minor)
}
