import { hasUrl } from '../config/urls.ts'
import type { MembershipChange } from '../raft/membership.ts'
import type { MemberId } from '../raft/types.ts'
import { StoreError } from '../store/errors.ts'
import { encodeContext } from './change.ts'
import type { Moment } from './effects.ts'
import { memberId } from './identity.ts'
import type { Proposer } from './proposer.ts'
import { lacksStarted, refuseAdding, refuseLearner, refuseRemoving } from './reconfiguration.ts'
import { peersRecord, type Roster } from './roster.ts'
import { type ChangeRefusal, type ClusterMember, Failure } from './service.ts'

/** A request that waits for a member's removal. */
interface Leaving {
  id: MemberId
  done: (refusal: ChangeRefusal | undefined) => void
  sinceMs: number
}

export interface ChangesNeeds {
  id: MemberId
  moment: Pick<Moment, 'nowMs' | 'wallMs' | 'peers'>
  /** The members of the cluster, as applied here. */
  roster: Roster
  /** `--strict-reconfig-check`: refuses what could cost the majority. */
  isStrict: boolean
  learnersMax?: number
  proposer: Pick<Proposer, 'propose' | 'proposeChange'>
  hasLeader: () => boolean
  log: (line: string) => void
}

/** `Changes` adds, removes and moves members (docs/protocols/etcd.md, "Changes of members"). */
export class Changes {
  readonly #needs: ChangesNeeds
  #leaving: Leaving[] = []
  #isRemoving = false
  #addingLearners = 0

  constructor(needs: ChangesNeeds) {
    this.#needs = needs
  }

  add(
    peerUrls: readonly string[],
    done: (result: ClusterMember | ChangeRefusal) => void,
    isLearner = false,
  ): void {
    const urls = peerUrls.toSorted()
    const id = memberId(urls, '', Math.floor(this.#needs.moment.wallMs / 1000))
    const refusal = this.#refuseUrls(urls, undefined) ?? this.#refuseId(id) ?? this.#refuseUnready(isLearner)
    if (refusal !== undefined) {
      done(refusal)
      return
    }
    this.#addingLearners += Number(isLearner)
    this.#propose(isLearner ? 'addLearner' : 'addVoter', id, urls, refusal => {
      this.#addingLearners -= Number(isLearner)
      // The leader drops a learner that another has overtaken, so the request has timed out.
      const isDropped =
        isLearner && refusal?.refused === 'failed' && this.#needs.roster.find(id) === undefined
      done(
        (isDropped ? this.#refuseMoreLearners() : undefined) ??
          refusal ?? { id, name: '', peerUrls: urls, clientUrls: [], isLearner },
      )
    })
  }

  remove(id: MemberId, done: (result: undefined | ChangeRefusal) => void): void {
    const { moment, roster } = this.#needs
    const refusal = this.#refuseUnknown(id) ?? this.#refuseLoss(id)
    if (refusal !== undefined) {
      done(refusal)
      return
    }
    const waiting = { id, done, sinceMs: moment.nowMs }
    if (roster.leaving.has(id)) {
      this.#leaving.push(waiting)
    } else if (roster.find(id)?.isLearner === true) {
      this.#propose('remove', id, [], done)
    } else {
      this.#propose('demote', id, [], refusal => {
        // Another request may have demoted or removed the member first.
        if (refusal !== undefined && !roster.leaving.has(id) && !roster.removed.has(id)) done(refusal)
        else this.#leaving.push(waiting)
        this.answerRemovals()
      })
    }
  }

  /** `answerRemovals` runs after the roster changes, and answers the requests whose member is now removed. */
  answerRemovals(): void {
    if (this.#leaving.length === 0) return
    const { removed } = this.#needs.roster
    const gone = this.#leaving.filter(({ id }) => removed.has(id))
    this.#leaving = this.#leaving.filter(({ id }) => !removed.has(id))
    for (const { done } of gone) done(undefined)
  }

  /** `finishRemovals` runs on the leader. It removes demoted members one at a time, no matter who asked. */
  finishRemovals(): void {
    const [id] = this.#needs.roster.leaving
    if (id === undefined || this.#isRemoving) return
    this.#isRemoving = true
    this.#propose('remove', id, [], () => {
      this.#isRemoving = false
    })
  }

  /** `expire` fails the removals that started before `beforeMs`. */
  expire(beforeMs: number): void {
    this.#endBefore(beforeMs, new Failure('timeout', false))
  }

  /** `end` fails all pending removals. */
  end(): void {
    this.#endBefore(Number.POSITIVE_INFINITY, new Failure('stopped', false))
  }

  #endBefore(ms: number, failure: Failure): void {
    const late = this.#leaving.filter(({ sinceMs }) => sinceMs < ms)
    if (late.length === 0) return
    this.#leaving = this.#leaving.filter(({ sinceMs }) => sinceMs >= ms)
    for (const { done } of late) done(failed(failure))
  }

  update(id: MemberId, peerUrls: readonly string[], done: (result: undefined | ChangeRefusal) => void): void {
    const urls = peerUrls.toSorted()
    const refusal = this.#refuseUnknown(id) ?? this.#refuseUrls(urls, id)
    if (refusal !== undefined) {
      done(refusal)
      return
    }
    this.#needs.proposer.propose(peersRecord(id, urls, false), result => {
      if (result instanceof Failure) done(failed(result))
      else if (result instanceof StoreError) done({ refused: 'idNotFound', why: `there is no member ${id}` })
      else done(undefined)
    })
  }

  #propose(
    kind: MembershipChange['kind'],
    id: MemberId,
    peerUrls: readonly string[],
    done: (refusal: ChangeRefusal | undefined) => void,
  ): void {
    const make = (session: number, sequence: number): MembershipChange => {
      return { kind, member: id, context: encodeContext({ session, sequence, peerUrls }) }
    }
    this.#needs.proposer.proposeChange(make, (result, refusal) => {
      if (result instanceof Failure) done(failed(result))
      else if (refusal === undefined) done(undefined)
      else done({ refused: kind.startsWith('add') ? 'idExists' : 'idNotFound', why: refusal })
    })
  }

  #refuseUrls(urls: readonly string[], except: MemberId | undefined): ChangeRefusal | undefined {
    const owner = this.#needs.roster.members.find(
      ({ id, peerUrls }) => id !== except && peerUrls.some(url => hasUrl(urls, url)),
    )
    return owner === undefined
      ? undefined
      : { refused: 'peerUrlExists', why: `member ${owner.id} has this peer URL` }
  }

  #refuseId(id: MemberId): ChangeRefusal | undefined {
    const { roster } = this.#needs
    if (roster.removed.has(id)) return { refused: 'idRemoved', why: `member ${id} was removed` }
    if (roster.find(id) !== undefined) return { refused: 'idExists', why: `member ${id} already exists` }
    return undefined
  }

  #refuseUnknown(id: MemberId): ChangeRefusal | undefined {
    const { roster } = this.#needs
    if (roster.removed.has(id)) return { refused: 'idRemoved', why: `member ${id} was removed` }
    if (roster.find(id) === undefined) return { refused: 'idNotFound', why: `there is no member ${id}` }
    return undefined
  }

  #refuseUnready(isLearner: boolean): ChangeRefusal | undefined {
    const { id, moment, roster, isStrict } = this.#needs
    const refusal = this.#refuseLeaderless() ?? (isLearner ? this.#refuseMoreLearners() : undefined)
    if (refusal !== undefined || !isStrict) return refusal
    const why = (isLearner ? refuseLearner : refuseAdding)(
      id,
      roster.members,
      this.#connected(),
      moment.wallMs,
    )
    return this.#unhealthy('adding a member', why, !isLearner && lacksStarted(roster.members, undefined))
  }

  #refuseMoreLearners(): ChangeRefusal | undefined {
    const { roster, learnersMax = 1 } = this.#needs
    const staying = roster.members.filter(({ id, isLearner }) => isLearner && !roster.leaving.has(id))
    if (staying.length + this.#addingLearners < learnersMax) return undefined
    return {
      refused: 'failed',
      why: `the cluster may have ${learnersMax} learners`,
      cause: 'tooManyLearners',
    }
  }

  #refuseLoss(id: MemberId): ChangeRefusal | undefined {
    const { id: own, moment, roster, isStrict } = this.#needs
    const noLeader = this.#refuseLeaderless()
    if (noLeader !== undefined || !isStrict) return noLeader
    const why = refuseRemoving(own, id, roster.members, this.#connected(), moment.wallMs)
    return this.#unhealthy(`removing member ${id}`, why, lacksStarted(roster.members, id))
  }

  #refuseLeaderless(): ChangeRefusal | undefined {
    if (this.#needs.hasLeader()) return undefined
    return { refused: 'failed', why: 'there is no leader', cause: new Failure('noLeader', true) }
  }

  #connected(): Map<MemberId, number> {
    return new Map(this.#needs.moment.peers.map(({ id, activeSinceMs }) => [id, activeSinceMs]))
  }

  /** `#unhealthy` logs the reason, because the response has no field for it. */
  #unhealthy(what: string, why: string | undefined, isUnstarted: boolean): ChangeRefusal | undefined {
    if (why === undefined) return undefined
    this.#needs.log(`rejecting ${what}: ${why}; --strict-reconfig-check=false would allow it`)
    return isUnstarted
      ? { refused: 'unhealthy', why, cause: 'notEnoughStarted' }
      : { refused: 'unhealthy', why }
  }
}

function failed(cause: Failure): ChangeRefusal {
  return { refused: 'failed', why: cause.text, cause }
}
