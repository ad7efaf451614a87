import { UserError } from '#lib/errors.ts'
import type { Config } from '../config/config.ts'
import { canonicalUrl } from '../config/urls.ts'
import { clusterId, memberId } from '../member/identity.ts'
import type { ClusterMember } from '../member/service.ts'
import type { MemberId } from '../raft/types.ts'

/** A `Founder` is a founding member, or an existing member of the cluster being joined. */
export interface Founder {
  id: MemberId
  name: string
  peerUrls: readonly string[]
}

/**
 * `Origin` holds a member's initial identity and peers. It is stored beside the log, because the first start may be
 * interrupted before the log is complete.
 */
export interface Origin {
  id: MemberId
  clusterId: string
  /** All founding members in the order of their ids; empty for one that joins. */
  founders: readonly Founder[]
  /** The existing members and their peer URLs, if this member joins a cluster. */
  peers: readonly Founder[]
}

export type DataState = 'empty' | 'member' | 'proxy' | 'both'

/**
 * `FirstStep` names the way a server starts. A used data directory overrides the flags
 * (docs/protocols/etcd.md, "Start").
 */
export type FirstStep = 'restart' | 'proxy' | 'static' | 'existing' | 'discovery' | 'srv' | 'rejoin'

/**
 * `firstStep` decides how the server starts.
 *
 * @throws UserError when the data directory contradicts itself or the flags
 */
export function firstStep(state: DataState, config: Config): FirstStep {
  if (state === 'both')
    throw new UserError(
      'invalid datadir. Both member and proxy directories exist.',
      `remove ${config.dataDir}/proxy if it is a member, or move ${config.dataDir}/member away if it is not`,
    )
  if (state === 'proxy') {
    if (config.forceNewCluster)
      throw new UserError(`${config.dataDir} belongs to a proxy: it has no data to start a cluster from`)
    return 'proxy'
  }
  if (state === 'member') return 'restart'
  if (config.forceNewCluster)
    throw new UserError(
      `--force-new-cluster needs the data of a member, and ${config.dataDir} holds none`,
      'is --data-dir right? If this member is to join a cluster, start without the flag',
    )
  if (config.proxy !== 'off') return 'proxy'
  if (config.rejoin) return 'rejoin'
  if (config.discovery !== '') return 'discovery'
  if (config.discoverySrv !== '') return 'srv'
  return config.initialClusterState === 'existing' ? 'existing' : 'static'
}

/**
 * `foundingOrigin` builds the origin of a founder from the list of all members.
 *
 * @param token distinguishes clusters that are founded with the same list
 * @throws UserError with the original's words when the list and this member's settings do not go together
 */
export function foundingOrigin(
  cluster: ReadonlyMap<string, readonly string[]>,
  token: string,
  own: { name: string; peerUrls: readonly string[] },
  equal: SameUrls = sameUrls,
): Origin {
  checkOwn(cluster, own, equal)
  checkDistinct(cluster)
  const founders = [...cluster]
    .map(([name, peerUrls]): Founder => ({ id: memberId(peerUrls, token), name, peerUrls }))
    .sort((a, b) => (BigInt(`0x${a.id}`) < BigInt(`0x${b.id}`) ? -1 : 1))
  const id = founders.find(({ name }) => name === own.name)!.id
  return { id, clusterId: clusterId(founders.map(founder => founder.id)), founders, peers: [] }
}

/** `PeerAnswer` describes the cluster as the member at a peer URL reports it. */
export interface PeerAnswer {
  url: string
  clusterId: string
  members: readonly ClusterMember[]
}

/**
 * `checkNotBootstrapped` refuses to found a cluster if a member with this id has run before: its log is lost, and its
 * promises with it. It also refuses if another founder has a different cluster id: nothing is written yet, and the two
 * could never communicate later.
 *
 * @param answers from the founders that are up
 * @throws UserError
 */
export function checkNotBootstrapped(origin: Origin, answers: readonly PeerAnswer[]): void {
  for (const { url, clusterId: cluster, members } of answers) {
    if (cluster !== origin.clusterId)
      throw new UserError(
        `cluster ID mismatch: the member at ${url} belongs to cluster ${cluster}, but the flags describe cluster ${origin.clusterId}`,
        'all initial members need the same --initial-cluster and --initial-cluster-token; to join a running cluster, use etcdctl member add NAME URL, then --initial-cluster-state existing, or --rejoin if this member lost its disk',
      )
    if (members.some(({ id, name }) => id === origin.id && name !== ''))
      throw new UserError(
        `member ${origin.id} has already been bootstrapped`,
        'its data directory is empty: mount the right one; if the disk is lost, start it once with --rejoin and the same --initial-cluster',
      )
  }
}

/**
 * Joins a cluster that runs: this member was added to it before, by `etcdctl member add`.
 *
 * @param cluster what `--initial-cluster` says
 * @throws UserError with the original's words when the cluster has other members than the flags
 */
export function joiningOrigin(
  cluster: ReadonlyMap<string, readonly string[]>,
  running: { clusterId: string; members: readonly ClusterMember[] },
  own: { name: string; peerUrls: readonly string[] },
  equal: SameUrls = sameUrls,
): Origin {
  checkOwn(cluster, own, equal)
  checkDistinct(cluster)
  const { members } = running
  const invalid = (why: string): UserError =>
    new UserError(
      `error validating peerURLs ${describe(members)}: ${why}`,
      `--initial-cluster must be what 'etcdctl member add ${own.name} ${own.peerUrls[0]}' has printed`,
    )
  if (members.length !== cluster.size) throw invalid('member count is unequal')
  let self: ClusterMember | undefined
  for (const [name, peerUrls] of cluster) {
    const member = memberAt(members, peerUrls, equal)
    if (member === undefined)
      throw invalid(`unmatched member while checking PeerURLs (${peerUrls.join(',')})`)
    if (name === own.name) self = member
  }
  return originOf(self!, running)
}

/**
 * The origin of a member that the cluster knows already by its peer URLs.
 *
 * @throws UserError when it has run before: its log is gone, and its promises with it
 */
export function originOf(
  self: ClusterMember,
  { clusterId: cluster, members }: { clusterId: string; members: readonly ClusterMember[] },
): Origin {
  if (self.name !== '')
    throw new UserError(
      `member ${self.id} has already been bootstrapped`,
      'its data directory is empty: mount the right one; if the disk is lost, start it once with --rejoin and the same --initial-cluster',
    )
  const peers = members
    .filter(({ id }) => id !== self.id)
    .map(({ id, name, peerUrls }): Founder => ({ id, name, peerUrls }))
  return { id: self.id, clusterId: cluster, founders: [], peers }
}

/** `SameUrls` says whether two lists name the same places. */
export type SameUrls = (left: readonly string[], right: readonly string[]) => boolean

/** `sameUrls` compares two lists of URLs in any order and spelling. It does not resolve names. */
export function sameUrls(left: readonly string[], right: readonly string[]): boolean {
  const sorted = right.map(canonicalUrl).sort()
  return (
    left.length === right.length &&
    left
      .map(canonicalUrl)
      .sort()
      .every((url, at) => url === sorted[at])
  )
}

/** `memberAt` finds a member by its peer URLs. A match by name wins, since several names may share an address. */
export function memberAt(
  members: readonly ClusterMember[],
  urls: readonly string[],
  equal: SameUrls,
): ClusterMember | undefined {
  const find = (same: SameUrls) => members.find(({ peerUrls }) => same(peerUrls, urls))
  return find(sameUrls) ?? find(equal)
}

function checkOwn(
  cluster: ReadonlyMap<string, readonly string[]>,
  { name, peerUrls }: { name: string; peerUrls: readonly string[] },
  equal: SameUrls,
): void {
  const listed = cluster.get(name)
  if (listed === undefined)
    throw new UserError(
      `couldn't find local name "${name}" in the initial cluster configuration`,
      `--name must be one of ${[...cluster.keys()].join(', ')}`,
    )
  if (equal(listed, peerUrls)) return
  const shown = listed.map(url => `${name}=${url}`).join(',')
  const urls = peerUrls.join(',')
  const missing = listed.some(url => !peerUrls.some(own => equal([own], [url])))
  throw new UserError(
    missing
      ? `--initial-cluster has ${shown} but missing from --initial-advertise-peer-urls=${urls}`
      : `--initial-advertise-peer-urls has ${urls} but missing from --initial-cluster=${shown}`,
    'the two must name the same URLs',
  )
}

function checkDistinct(cluster: ReadonlyMap<string, readonly string[]>): void {
  const seen = new Set<string>()
  for (const url of [...cluster.values()].flat().map(canonicalUrl)) {
    if (seen.has(url)) throw new UserError(`initial cluster ${textOf(cluster)} has duplicate url`)
    seen.add(url)
  }
}

function textOf(cluster: ReadonlyMap<string, readonly string[]>): string {
  return [...cluster].flatMap(([name, urls]) => urls.map(url => `${name}=${url}`)).join(',')
}

function describe(members: readonly ClusterMember[]): string {
  return `[${members.map(({ id, peerUrls }) => `${id}: ${peerUrls.join(',')}`).join('; ')}]`
}
