import type { ClusterMember } from '../member/service.ts'

export interface ForceFacts {
  /** The other members in its own list. */
  others: readonly ClusterMember[]
  /** The members of its cluster that answer now. */
  answering: readonly ClusterMember[]
  /** The flag has done its work, or was refused beside a majority, and every start since then had it. */
  isSpent: boolean
  /** The file that records that. */
  markPath: string
}

/** `ForceStep` says what becomes of the flag, with the line for the log. */
export type ForceStep =
  | { kind: 'force' | 'ignore'; line: string }
  /** `spends`: the flag must not act at a later start either. */
  | { kind: 'refuse'; line: string; hint: string; spends: boolean }

const FLAG = '--force-new-cluster'
const LEAVE_OUT = 'start without the flag (or ETCD_FORCE_NEW_CLUSTER)'

/**
 * `forceStep` keeps a flag that was left in a unit from destroying a cluster. Silence of the others proves nothing,
 * since all members start at once after a power cut, and systemd repeats a refused start until one meets that silence.
 * So the flag acts once, and only a person can make it act again.
 */
export function forceStep({ others, answering, isSpent, markPath }: ForceFacts): ForceStep {
  if (others.length === 0)
    return { kind: 'force', line: `${FLAG} removes no member: this is the only member` }
  if (answering.length > 0) {
    const hasMajority = 2 * (answering.length + 1) > others.length + 1
    const spends = isSpent || hasMajority
    const way = `stop all other members${spends ? `, remove ${markPath}` : ''} and start again`
    return {
      kind: 'refuse',
      line: `${FLAG} is refused while other members answer: ${describe(answering)}`,
      hint: hasMajority
        ? `with this one they are a majority, so ${LEAVE_OUT}; to give up the cluster anyway, ${way}`
        : `they have no majority: if the rest is lost for good, ${way}; otherwise ${LEAVE_OUT}`,
      spends,
    }
  }
  if (!isSpent) return { kind: 'force', line: `${FLAG} removes these members: ${describe(others)}` }
  return {
    kind: 'ignore',
    line: `${FLAG} is ignored, because it is left from an earlier start: ${LEAVE_OUT}; if the other members are lost for good, remove ${markPath} and start again`,
  }
}

function describe(members: readonly ClusterMember[]): string {
  return members
    .map(({ id, name, peerUrls }) => `${name || 'unstarted'} (${[id, ...peerUrls].join(' ')})`)
    .join(', ')
}
