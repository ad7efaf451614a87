import type { MemberId } from '../raft/types.ts'
import type { ClusterMember } from './service.ts'

/** Other members must have been connected for this long without a break. */
export const CONNECTED_MS_MIN = 5000

/**
 * `ConnectedSince` says when each member's connection began, in milliseconds since 1970; 0 or missing if it is not
 * connected.
 */
export type ConnectedSince = ReadonlyMap<MemberId, number>

/**
 * `refuseAdding` says why a voter must not be added, or undefined (docs/protocols/etcd.md, "Changes of members"). The
 * new one does not vote for a while, so those that run must be a majority of the enlarged cluster. One member may
 * always become two, as otherwise no cluster could grow.
 */
export function refuseAdding(
  self: MemberId,
  members: readonly ClusterMember[],
  connected: ConnectedSince,
  nowMs: number,
): string | undefined {
  const voters = members.filter(member => !member.isLearner)
  const started = voters.filter(isStarted).length
  const total = voters.length + 1
  if (lacksStarted(members, undefined))
    return `only ${started} of ${voters.length} members have started, a cluster of ${total} needs ${quorumOf(total)}`
  return refuseLearner(self, members, connected, nowMs)
}

/** `refuseLearner` says why a learner must not be added, or undefined. It does not change the majority. */
export function refuseLearner(
  self: MemberId,
  members: readonly ClusterMember[],
  connected: ConnectedSince,
  nowMs: number,
): string | undefined {
  const missing = members.find(({ id, isLearner }) => !isLearner && !isConnected(id, self, connected, nowMs))
  if (missing !== undefined)
    return `member ${missing.id} has not been connected for ${CONNECTED_MS_MIN} ms yet`
  return undefined
}

/** `refuseRemoving` says why a member must not be removed, or undefined: the others could lose their majority. */
export function refuseRemoving(
  self: MemberId,
  id: MemberId,
  members: readonly ClusterMember[],
  connected: ConnectedSince,
  nowMs: number,
): string | undefined {
  const voters = members.filter(member => !member.isLearner)
  const left = voters.filter(member => member.id !== id)
  if (left.length === voters.length) return undefined
  const started = left.filter(isStarted).length
  if (lacksStarted(members, id)) return `only ${started} of the ${left.length} remaining members have started`
  // Removing a disconnected member is safe, because it is not part of the current majority.
  if (id !== self && (connected.get(id) ?? 0) === 0) return undefined
  const active = voters.filter(member => isConnected(member.id, self, connected, nowMs)).length
  if (active - 1 < quorumOf(left.length))
    return `only ${active} members have been connected for ${CONNECTED_MS_MIN} ms`
  return undefined
}

/** `lacksStarted` tells whether too few voters have started for the removal of one, or else for one more. */
export function lacksStarted(members: readonly ClusterMember[], removed: MemberId | undefined): boolean {
  const voters = members.filter(({ id, isLearner }) => !isLearner && id !== removed)
  const started = voters.filter(isStarted).length
  if (removed !== undefined) return started < quorumOf(voters.length)
  return !(started === 1 && voters.length === 1) && started < quorumOf(voters.length + 1)
}

function quorumOf(count: number): number {
  return Math.floor(count / 2) + 1
}

function isStarted({ name }: ClusterMember): boolean {
  return name !== ''
}

function isConnected(id: MemberId, self: MemberId, connected: ConnectedSince, nowMs: number): boolean {
  if (id === self) return true
  const sinceMs = connected.get(id) ?? 0
  return sinceMs > 0 && nowMs - sinceMs >= CONNECTED_MS_MIN
}
