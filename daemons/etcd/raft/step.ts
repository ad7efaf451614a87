import { ForgottenError } from './assert.ts'
import type { Core } from './core.ts'
import {
  campaign,
  checkQuorum,
  handleTimeoutNow,
  handleVote,
  handleVoteAnswer,
  mayCampaign,
  tellCommit,
} from './election.ts'
import type { Message, MessageType } from './message.ts'
import { handlePropose } from './proposal.ts'
import { confirmReads, handleReadIndex } from './read.ts'
import {
  handleAppend,
  handleAppendAnswer,
  handleHeartbeat,
  handleHeartbeatAnswer,
  sendHeartbeats,
} from './replication.ts'
import { becomeFollower } from './roles.ts'
import { handleSnapshot } from './snapshot.ts'
import { TRANSFER } from './transfer.ts'
import type { MemberId } from './types.ts'

/** `tick` drives a leader's heartbeats and the other members' election timeouts. */
export function tick(core: Core): void {
  const { settings } = core
  core.electionElapsed += 1
  if (core.role !== 'leader') {
    core.reads.tick(settings.electionTicks)
    if (core.calledTerm === core.term && mayCampaign(core)) {
      campaign(core, 'transfer')
      return
    }
    if (core.electionElapsed < core.timeoutTicks) return
    core.electionElapsed = 0
    // A member that may not campaign must still forget the lost leader, or it would keep refusing votes to others.
    if (core.leader !== '' && !mayCampaign(core)) becomeFollower(core, core.term, '')
    campaign(core, settings.preVote ? 'preVote' : 'vote')
    return
  }
  core.heartbeatElapsed += 1
  if (core.electionElapsed >= settings.electionTicks) {
    core.electionElapsed = 0
    // The transfer target has not taken over in time.
    core.transferee = ''
    if (settings.checkQuorum) checkQuorum(core)
  }
  if (core.role === 'leader' && core.heartbeatElapsed >= settings.heartbeatTicks) sendHeartbeats(core)
}

/** `step` handles one message from any sender. */
export function step(core: Core, message: Message): void {
  if (message.term === 0) {
    stepTermless(core, message)
  } else if (message.term < core.term) {
    answerOld(core, message)
  } else {
    if (message.term > core.term && !takeUpTerm(core, message)) return
    stepInTerm(core, message)
  }
}

/** `stepTermless` handles messages between a member and its presumed leader, for which the term does not matter. */
function stepTermless(core: Core, message: Message): void {
  if (message.type === 'propose') handlePropose(core, message)
  else if (message.type === 'readIndex') handleReadIndex(core, message)
  else if (message.type === 'readIndexAnswer') core.reads.answer(message.context, message.index)
}

/**
 * `answerOld` sends the current term to a stale leader or candidate, which then steps down. Otherwise a member with a
 * newer term than all others would stay isolated, since it may not disturb their leader (pre-vote, check-quorum). A
 * candidate would also keep trailing the terms of a member that has an older configuration and never asks it.
 */
function answerOld(core: Core, { type, from }: Message): void {
  const answerType = ANSWERS_TO_OLD[type]
  if (answerType === undefined) return
  const answer = core.message(answerType, from)
  answer.reject = true
  if (answerType !== 'appendAnswer') tellCommit(core, answer)
  core.outbox.send(answer)
}

const ANSWERS_TO_OLD: { readonly [type in MessageType]?: MessageType } = {
  append: 'appendAnswer',
  heartbeat: 'appendAnswer',
  snapshot: 'appendAnswer',
  vote: 'voteAnswer',
  preVote: 'preVoteAnswer',
}

/** `takeUpTerm` adopts a newer term, but ignores a candidate while this member still hears from the leader. */
function takeUpTerm(core: Core, message: Message): boolean {
  const { type, from, term } = message
  if (type === 'vote' || type === 'preVote') {
    const hearsLeader = core.leader !== '' && core.electionElapsed < core.settings.electionTicks
    if (core.settings.checkQuorum && hearsLeader && message.context !== TRANSFER) return false
  }
  // A pre-vote only asks about that term. No member has started it yet.
  if (type === 'preVote' || (type === 'preVoteAnswer' && !message.reject)) return true
  const ofLeader = type === 'append' || type === 'heartbeat' || type === 'snapshot'
  becomeFollower(core, term, ofLeader ? from : '')
  return true
}

function stepInTerm(core: Core, message: Message): void {
  switch (message.type) {
    case 'vote':
    case 'preVote':
      handleVote(core, message)
      return
    case 'voteAnswer':
    case 'preVoteAnswer':
      handleVoteAnswer(core, message)
      return
    case 'append':
      hearLeader(core, message)
      handleAppend(core, message)
      return
    case 'heartbeat':
      hearLeader(core, message)
      handleHeartbeat(core, message)
      return
    case 'snapshot':
      hearLeader(core, message)
      handleSnapshot(core, message)
      return
    case 'appendAnswer':
      if (core.role === 'leader') handleAppendAnswer(core, message)
      return
    case 'heartbeatAnswer':
      if (core.role !== 'leader') return
      handleHeartbeatAnswer(core, message)
      confirmReads(core)
      return
    case 'timeoutNow':
      handleTimeoutNow(core)
      return
    default:
      // Those without a term were handled.
      return
  }
}

/** `hearLeader` follows the leader of this term, even if this member was a candidate. */
function hearLeader(core: Core, message: Message): void {
  if (core.role === 'leader') throw twoLeaders(core.term, core.id, message.from)
  if (core.role !== 'follower' || core.leader !== message.from) {
    if (core.leader !== '' && core.leader !== message.from)
      throw twoLeaders(core.term, core.leader, message.from)
    becomeFollower(core, core.term, message.from)
  }
  core.electionElapsed = 0
}

/** Somebody has voted twice in one term. */
function twoLeaders(term: number, one: MemberId, other: MemberId): ForgottenError {
  const why = 'a member has forgotten its vote, or runs twice'
  return new ForgottenError(`members ${one} and ${other} both lead term ${term}: ${why}`, false)
}
