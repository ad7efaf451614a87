import { invariant } from './assert.ts'
import type { Core } from './core.ts'
import type { Message } from './message.ts'
import { majority, voteResult } from './quorum.ts'
import { becomeCandidate, becomeFollower, becomeLeader, becomePreCandidate } from './roles.ts'
import { TRANSFER } from './transfer.ts'
import type { MemberId } from './types.ts'

/** `Campaign` names the kind of election: a pre-vote, a real one, or a real one that the leader requested. */
export type Campaign = 'preVote' | 'vote' | 'transfer'

/** `mayCampaign` tells whether this member would campaign if it were told to. */
export function mayCampaign(core: Core): boolean {
  if (core.role === 'leader' || !core.promotable) return false
  // With a committed membership change not yet applied, it would count votes by an outdated configuration.
  const { log } = core
  return log.lastChange(log.applied, log.committed) === 0
}

/** Campaigns if it may. */
export function campaign(core: Core, kind: Campaign): void {
  if (!mayCampaign(core)) return
  if (kind === 'preVote') {
    becomePreCandidate(core)
    askVotes(core, kind)
    count(core, core.id, true)
    return
  }
  becomeCandidate(core)
  askVotes(core, kind)
  // Its own vote counts only once it is durable, like a vote sent to others. Otherwise, after a crash, it could vote
  // again in this term, or be elected for it a second time with another log.
  core.outbox.promise(core.message('voteAnswer', core.id))
}

function askVotes(core: Core, kind: Campaign): void {
  const pre = kind === 'preVote'
  for (const { id } of core.voters) {
    if (id === core.id) continue
    const message = core.message(pre ? 'preVote' : 'vote', id)
    message.term = pre ? core.term + 1 : core.term
    message.index = core.log.last
    message.logTerm = core.log.lastTerm
    message.context = kind === 'transfer' ? TRANSFER : 0
    tellCommit(core, message)
    if (pre) core.outbox.send(message)
    else core.outbox.promise(message)
  }
}

/** Votes, or says whether it would: once in a term, and only for a log that lacks nothing committed. */
export function handleVote(core: Core, message: Message): void {
  learnCommit(core, message)
  const pre = message.type === 'preVote'
  const free = pre
    ? message.term > core.term
    : core.vote === message.from || (core.vote === '' && core.leader === '')
  const complete = core.log.isUpToDate(message.index, message.logTerm)
  const answer = core.message(pre ? 'preVoteAnswer' : 'voteAnswer', message.from)
  if (!free || !complete) {
    answer.reject = true
    tellCommit(core, answer)
    core.outbox.send(answer)
  } else if (pre) {
    if (givesWay(core, message)) becomeFollower(core, core.term, '')
    // Our term has not changed; the answer names the one that was asked about.
    answer.term = message.term
    core.outbox.send(answer)
  } else {
    core.vote = message.from
    core.electionElapsed = 0
    core.outbox.promise(answer)
  }
}

/**
 * `givesWay` breaks the tie between two simultaneous pre-candidates whose logs end alike. Otherwise both would win the
 * pre-vote, start the same term and split its votes, which costs another timeout. Exactly one of them yields. That
 * promises nothing: if the other crashes, this one campaigns at its next timeout as before.
 */
function givesWay(core: Core, { from, term, index, logTerm }: Message): boolean {
  const { log } = core
  return (
    core.role === 'preCandidate' &&
    term === core.term + 1 &&
    index === log.last &&
    logTerm === log.lastTerm &&
    from < core.id
  )
}

/**
 * `tellCommit` adds the commit index as `commit`, and that entry's term as `hintTerm`. Without a leader nothing else
 * spreads it, and a member that misses the commit of a membership change counts votes by the old configuration.
 */
export function tellCommit(core: Core, message: Message): void {
  message.commit = core.log.committed
  message.hintTerm = core.log.termOf(core.log.committed)
}

/** `learnCommit` is safe because commits are permanent, and logs that agree on an entry agree on all before it. */
function learnCommit(core: Core, { commit, hintTerm }: Message): void {
  if (core.role !== 'leader' && commit > core.log.committed && core.log.matches(commit, hintTerm))
    core.log.commit(commit)
}

/** Candidate: counts an answer to the current campaign. */
export function handleVoteAnswer(core: Core, message: Message): void {
  learnCommit(core, message)
  if (core.role !== (message.type === 'voteAnswer' ? 'candidate' : 'preCandidate')) return
  // This grant answers an earlier pre-vote, for another term.
  if (core.role === 'preCandidate' && !message.reject && message.term !== core.term + 1) return
  count(core, message.from, !message.reject)
}

function count(core: Core, from: MemberId, granted: boolean): void {
  if (core.progress.get(from)?.voter !== true || core.votes.has(from)) return
  core.votes.set(from, granted)
  let [yes, no] = [0, 0]
  // Only current voters count, because the configuration may have changed since the request.
  for (const { id } of core.voters) {
    const vote = core.votes.get(id)
    if (vote === true) yes += 1
    else if (vote === false) no += 1
  }
  const result = voteResult(core.voters.length, yes, no)
  if (result === 'lost') becomeFollower(core, core.term, '')
  if (result !== 'won') return
  if (core.role === 'preCandidate') campaign(core, 'vote')
  else becomeLeader(core)
}

/** The leader wants this member to take over. */
export function handleTimeoutNow(core: Core): void {
  invariant(core.role !== 'leader', 'a leader was told to take over from another one of its term')
  // A member with a membership change still to apply campaigns on the first tick after applying it.
  if (mayCampaign(core)) campaign(core, 'transfer')
  else core.calledTerm = core.term
}

/** Leader: steps down when it has not heard from a majority for an election timeout. */
export function checkQuorum(core: Core): void {
  let heard = 0
  for (const voter of core.voters) if (voter.active || voter.id === core.id) heard += 1
  for (const progress of core.progress.values()) progress.active = progress.id === core.id
  if (heard < majority(core.voters.length)) becomeFollower(core, core.term, '')
}
