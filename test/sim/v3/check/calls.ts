import { isDeepStrictEqual } from 'node:util'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { CODE, Status } from '#lib/grpc/status.ts'
import type { KvRequest } from '../../../../daemons/etcd/mvcc/types.ts'
import { Violation } from '../../check/violation.ts'
import { Model, type Outcome, type Write } from '../model/model.ts'
import { leavesOf } from '../model/requests.ts'
import { showOutcome, showRequest } from '../model/text.ts'
import type { Paths } from '../paths.ts'
import { isDenial, type Ledger, type Step, showStep } from './ledger.ts'

/** The lock service writes below this folder on behalf of its callers. */
export const LOCKS = 'lock'
/** `REFUSED` stands for a connection that never came about. */
export const REFUSED = new Status(CODE.unavailable, 'connection refused')

/** Clients send a write again after these errors, so it must never happen. */
const FINAL = new Set(
  [
    REFUSED,
    ERRORS.noLeader,
    ERRORS.notCapable,
    ERRORS.notForLearner,
    ERRORS.tooManyRequests,
    ERRORS.noSpace,
  ].map(({ message }) => message),
)
/** States of the model that a report shows. */
const SHOWN_MAX = 5

/** The calls and the entries of one text. Equal writes cannot be told apart, so they are counted. */
interface Account {
  asked: number
  applied: number
  unclaimed: Step[]
  /** The senders. A member that knows of no authentication names none. */
  users: Set<string>
}

/**
 * `CallChecker` holds calls and answers against the ledger. Each answered write has an entry of its own between call and
 * answer, with that outcome. Each entry has a call. Each read shows a state that the model had meanwhile.
 */
export class CallChecker {
  readonly #ledger: Ledger
  readonly #paths: Paths
  readonly #accounts = new Map<string, Account>()

  constructor(ledger: Ledger, paths: Paths) {
    this.#ledger = ledger
    this.#paths = paths
    ledger.onStep(step => this.#applied(step))
  }

  /** `write` notes a call, and returns the function that checks its answer. */
  write(change: Write, user = ''): (outcome: Outcome) => void {
    const text = showRequest(change)
    const account = this.#accountOf(text)
    const since = this.#ledger.position
    account.asked += 1
    account.users.add(user)
    return outcome => {
      const answer = showOutcome(outcome)
      const steps = account.unclaimed.filter(({ position }) => position > since)
      // Answers come in order of time, so taking the earliest entry leaves the most for those that follow.
      const own = steps.find(step => showOutcome(step.outcome) === answer)
      if (own !== undefined) {
        account.unclaimed.splice(account.unclaimed.indexOf(own), 1)
        this.#paths.fired('write-answered')
      } else if (isFinal(outcome) || isDenial(outcome)) {
        account.asked -= 1
        this.#paths.fired('write-failed-for-good')
        if (!isMembersOwn(change)) balance(text, account)
      } else if (isOpen(outcome)) {
        this.#paths.fired('write-unanswered')
      } else if (since === 0 && isWithoutEffect(change, answer)) {
        account.asked -= 1
      } else {
        const checker = steps.some(step => isDenial(step.outcome)) ? 'auth-follows' : 'v3-linearizability'
        throw new Violation(checker, `no entry between call and answer explains: ${text}`, [
          `answer: ${answer}`,
          ...steps.map(showStep),
        ])
      }
    }
  }

  /**
   * `read` notes a call, and returns the function that checks its answer.
   *
   * @param memberIndex the index that the member has applied, which is all that a serializable read must show
   */
  read(request: KvRequest, user: string, memberIndex: number): (outcome: Outcome) => void {
    const ledger = this.#ledger
    const ranges = leavesOf(request).filter(leaf => leaf.type === 'range')
    const isLinearizable = ranges.some(({ serializable }) => !serializable)
    const isPast = ranges.some(({ revision }) => revision > 0)
    const { position, state } = ledger
    const since = isLinearizable ? position : ledger.positionAt(memberIndex)
    return outcome => {
      if (isFinal(outcome) || isOpen(outcome) || isError(outcome, ERRORS.authOldRevision)) return
      const answer = showOutcome(outcome)
      const states = ledger.states.slice(since)
      const fitting = states.filter(
        ({ revision }) => !('revision' in outcome) || revision === outcome.revision,
      )
      const expected = (state: (typeof states)[0]) => showOutcome(ledger.model.read(state, request, user))
      if (!fitting.some(state => expected(state) === answer)) {
        const shown = (fitting.length > 0 ? fitting : states).slice(0, SHOWN_MAX)
        throw new Violation(
          isLinearizable && !(isPast && fitting.length > 0) ? 'v3-linearizability' : 'v3-history',
          `no state between call and answer explains: ${showRequest(request)}`,
          [`answer: ${answer}`, ...shown.map(state => `model: ${expected(state)}`)],
        )
      }
      if (isError(outcome, ERRORS.compacted)) this.#paths.fired('read-compacted')
      if (isError(outcome, ERRORS.futureRevision)) this.#paths.fired('read-future')
      if (!('revision' in outcome)) return
      if (isLinearizable) this.#paths.fired('read-linearizable')
      if (isPast) this.#paths.fired('read-past')
      if (outcome.revision < state.revision) this.#paths.fired('read-stale')
    }
  }

  #applied(step: Step): void {
    if (step.change.type === 'compact' && step.who === undefined) {
      this.#paths.fired('compacted-by-leader')
      return
    }
    const text = showRequest(step.change)
    const account = this.#accountOf(text)
    account.applied += 1
    account.unclaimed.push(step)
    if (isMembersOwn(step.change)) return
    balance(text, account)
    if (step.who === undefined || !account.users.has(step.who.user))
      throw new Violation('auth-follows', `an entry has another sender than its call: ${showStep(step)}`)
  }

  #accountOf(text: string): Account {
    if (!this.#accounts.has(text))
      this.#accounts.set(text, { asked: 0, applied: 0, unclaimed: [], users: new Set(['']) })
    return this.#accounts.get(text)!
  }
}

/** `isWithoutEffect` tells whether a write gets this answer from a new cluster and leaves it new. It needs no entry. */
function isWithoutEffect(change: Write, answer: string): boolean {
  const model = new Model()
  const { state } = model
  return showOutcome(model.apply(change, undefined)) === answer && isDeepStrictEqual(model.state, state)
}

function balance(text: string, { asked, applied, unclaimed }: Account): void {
  if (applied <= asked) return
  throw new Violation(
    'v3-linearizability',
    `applied ${applied} times after ${asked} calls that did not fail for good: ${text}`,
    unclaimed.map(showStep),
  )
}

/** `isMembersOwn` tells whether members make such changes unasked. The checkers of leases and locks judge those. */
function isMembersOwn(change: Write): boolean {
  if (change.type === 'txn' || change.type === 'delete')
    return leavesOf(change).every(({ key }) => key.startsWith(`${LOCKS}/`))
  return (
    change.type === 'revoke' || change.type === 'checkpoint' || (change.type === 'alarm' && change.isRaised)
  )
}

/** `isError` tells whether an answer that came over the wire is this error. */
export function isError(outcome: unknown, { message }: Status): boolean {
  return outcome instanceof Status && outcome.message === message
}

function isFinal(outcome: Outcome): boolean {
  return outcome instanceof Status && FINAL.has(outcome.message)
}

function isOpen(outcome: Outcome): boolean {
  const codes: number[] = [CODE.unavailable, CODE.cancelled, CODE.deadlineExceeded]
  return outcome instanceof Status && codes.includes(outcome.code)
}
