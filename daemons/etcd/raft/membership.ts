import { ByteReader, ByteWriter, FormatError } from './bytes.ts'
import type { Core } from './core.ts'
import { confirmReads } from './read.ts'
import { advanceCommit } from './replication.ts'
import { becomeFollower } from './roles.ts'
import type { Configuration, Entry, HardState, MemberId } from './types.ts'

/**
 * `ChangeKind` names one step between configurations. A step changes one member, so the old and new majorities always
 * share a voter.
 *
 * A change takes effect when it is applied. A voter that crashed before it learned of the commit still counts by the
 * old configuration, and may need the vote of a former voter. A leaving voter therefore first becomes a learner
 * (`demote`), and is removed (`remove`) once that is applied. The host proposes both steps (duty 16).
 *
 * The member is no longer needed after `remove`. The leader proposes it only after applying `demote`, so every message
 * that carries `remove` also carries the commit of `demote`, and a member that has stored the one durably has stored
 * the other too. Once `remove` is committed, a majority of the voters knows the new configuration for good. In any
 * majority, the voter with the best log is one of these, and wins with the votes of the remaining voters. Until then
 * the learner keeps running, votes when asked, and passes the commit on to candidates (`learnCommit` in `election.ts`).
 */
export type ChangeKind = 'addVoter' | 'addLearner' | 'promote' | 'remove' | 'demote'

export interface MembershipChange {
  kind: ChangeKind
  member: MemberId
  /** The host's data about the member, such as its addresses. */
  context: Uint8Array
}

/** `nextConfiguration` returns the configuration after a change, or the reason why the change is invalid. */
export function nextConfiguration(now: Configuration, change: MembershipChange): Configuration | string {
  const { kind, member } = change
  const isVoter = now.voters.includes(member)
  const isLearner = now.learners.includes(member)
  const voters = now.voters.filter(id => id !== member)
  const learners = now.learners.filter(id => id !== member)
  switch (kind) {
    case 'addVoter':
    case 'addLearner':
      if (isVoter || isLearner) return `${member} is a member already`
      return kind === 'addVoter'
        ? { voters: [...voters, member], learners }
        : { voters, learners: [...learners, member] }
    case 'promote':
      if (!isLearner) return `${member} is not a learner`
      return { voters: [...voters, member], learners }
    case 'remove':
      if (!isVoter && !isLearner) return `${member} is not a member`
      if (voters.length === 0) return `${member} is the last voter`
      return { voters, learners }
    case 'demote':
      if (!isVoter) return `${member} is not a voter`
      if (voters.length === 0) return `${member} is the last voter`
      return { voters, learners: [...learners, member] }
  }
}

/**
 * `applyConfiguration` runs on every member when it applies a committed change. An invalid change has no effect on any
 * member, and the result gives the reason.
 */
export function applyConfiguration(core: Core, change: MembershipChange): string | undefined {
  const next = nextConfiguration(core.configuration, change)
  if (typeof next === 'string') return next
  core.setConfiguration(next)
  if (core.role !== 'leader') {
    // A removed or demoted leader needs no protection from an election.
    const leaves = change.kind === 'remove' || change.kind === 'demote'
    if (leaves && change.member === core.leader) becomeFollower(core, core.term, '')
    return undefined
  }
  const own = core.progress.get(core.id)
  if (own?.voter !== true) {
    // The leader has led until its own removal (paper, section 6), and has sent the commit to the others.
    nameSuccessor(core)
    becomeFollower(core, core.term, '')
    return undefined
  }
  if (core.progress.get(core.transferee)?.voter !== true) core.transferee = ''
  // A smaller majority may already hold more entries, so the commit index can advance.
  advanceCommit(core)
  confirmReads(core)
  core.appendsDue = true
  return undefined
}

/** `nameSuccessor` saves the cluster an election timeout if an active voter has the whole log. */
function nameSuccessor(core: Core): void {
  const { voters, log, outbox } = core
  const successor = voters.find(({ active, match }) => active && match === log.last)
  if (successor !== undefined) outbox.send(core.message('timeoutNow', successor.id))
}

/** A founding member: `member` and the host's `context` of it. */
export type Founder = Pick<MembershipChange, 'member' | 'context'>

/**
 * `foundingLog` returns the log that every founder makes durable before it starts. The log adds all founders, as if a
 * leader of term 1 had committed it, so a member that joins later and replays the log learns of them.
 *
 * @param founders in the same order on every member
 */
export function foundingLog(founders: readonly Founder[]): { hardState: HardState; entries: Entry[] } {
  const entries = founders.map(({ member, context }, at): Entry => {
    return {
      term: 1,
      index: at + 1,
      type: 'config',
      data: encodeChange({ kind: 'addVoter', member, context }),
    }
  })
  return { hardState: { term: 1, vote: '', commit: entries.length }, entries }
}

const VERSION = 1
/** The index + 1 is the tag in the log: never reorder, only add at the end. */
const KINDS: readonly ChangeKind[] = ['addVoter', 'addLearner', 'promote', 'remove', 'demote']

/** The data of a `config` entry: version, kind, member, length and bytes of the context. */
export function encodeChange(change: MembershipChange): Uint8Array {
  const writer = new ByteWriter(24 + change.context.length)
  writer.byte(VERSION)
  writer.byte(KINDS.indexOf(change.kind) + 1)
  writer.id(change.member)
  writer.block(change.context)
  return writer.done()
}

/** @throws FormatError when the bytes are not what `encodeChange` makes */
export function decodeChange(bytes: Uint8Array): MembershipChange {
  const reader = new ByteReader(bytes, 'change of members')
  const version = reader.byte()
  if (version !== VERSION) throw new FormatError(`Cannot read a change of members of version ${version}`)
  const tag = reader.byte()
  const kind = KINDS[tag - 1]
  if (kind === undefined) throw new FormatError(`Cannot read a change of members: unknown kind ${tag}`)
  const member = reader.member()
  const context = reader.block()
  reader.end()
  return { kind, member, context }
}
