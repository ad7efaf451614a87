import { ERRORS } from '#lib/etcd/v3/errors.ts'
import type { Status } from '#lib/grpc/status.ts'
import { majority } from '../../raft/quorum.ts'
import type { MemberId } from '../../raft/types.ts'
import { encodeContext } from '../change.ts'
import type { Whole } from '../parts.ts'
import type { Reign } from './reign.ts'

/** A learner is in sync when it has this part of the leader's log, as in the original. */
const IN_SYNC_PART = 0.9

/** The leader replies with a position in this list, so it may only grow at the end. */
export const PROMOTION_VERDICTS: readonly (Status | undefined)[] = [
  undefined,
  ERRORS.memberNotFound,
  ERRORS.notLearner,
  ERRORS.learnerNotReady,
  ERRORS.notEnoughStarted,
]

/**
 * `servePromotion` promotes a learner. Only the leader knows how far a learner is. It also appends a change only when
 * no other is pending, and never proposes this one again, so no removal can come between its checks and the promotion.
 */
export function servePromotion(
  whole: Whole,
  reign: Reign,
  isStrict: boolean,
  values: readonly bigint[],
  reply: (values: bigint[]) => void,
): void {
  const { raft } = whole
  const member = BigInt.asUintN(64, values[0] ?? 0n).toString(16)
  const answer = (verdict: Status | undefined): void => reply([BigInt(PROMOTION_VERDICTS.indexOf(verdict))])
  reign.confirm(() => {
    // The asker saw a learner, so this is its question again, after a lost reply.
    if (raft.configuration.voters.includes(member)) return answer(undefined)
    const refusal = refusePromotion(whole, member, isStrict)
    if (refusal !== undefined) return answer(refusal)
    const context = encodeContext({ session: 0, sequence: 0, peerUrls: [] })
    if (raft.proposeChange({ kind: 'promote', member, context }) === 'appended')
      reign.whenLogApplied(() => answer(undefined))
  })
}

function refusePromotion({ raft, machine }: Whole, id: MemberId, isStrict: boolean): Status | undefined {
  const { roster } = machine
  const progress = raft.members().find(member => member.id === id)
  if (progress === undefined || roster.find(id) === undefined) return ERRORS.memberNotFound
  if (roster.leaving.has(id)) return ERRORS.notLearner
  if (progress.state !== 'replicate' || progress.match < IN_SYNC_PART * raft.committedIndex)
    return ERRORS.learnerNotReady
  const voters = roster.members.filter(member => !member.isLearner)
  const started = voters.filter(({ name }) => name !== '').length + 1
  return isStrict && started < majority(voters.length + 1) ? ERRORS.notEnoughStarted : undefined
}
