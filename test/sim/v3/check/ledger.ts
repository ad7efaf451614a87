import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { Status } from '#lib/grpc/status.ts'
import type { Who } from '../../../../daemons/etcd/users/types.ts'
import { Violation } from '../../check/violation.ts'
import { Model, type Outcome, type State, type Write } from '../model/model.ts'
import { showOutcome, showRequest } from '../model/text.ts'
import type { Paths } from '../paths.ts'

/** A `Command` is the content of a v3 entry of the log. */
export interface Command {
  /** 0 if the entry counts however often it comes. */
  session: number
  sequence: number
  change: Write
  /** Undefined for a change that a member makes by itself. */
  who: Who | undefined
}

/** A `Step` is a command that counts, with the model's verdict on it. */
export interface Step extends Command {
  /** The number of steps up to and with this one. */
  position: number
  index: number
  outcome: Outcome
}

/** `Marks` holds the numbers of a member's store that are compared after each entry. */
export interface Marks {
  readonly revision: number
  readonly compactRevision: number
}

/**
 * `Ledger` runs the model along the committed log. The log proposes the one order of all writes, so no search for an
 * order is needed: the other checkers verify that this one fits every call, answer and event.
 */
export class Ledger {
  readonly model = new Model()
  /** `states` holds the state at each position. */
  readonly states: State[] = [this.model.state]
  readonly #paths: Paths
  readonly #steps: Step[] = []
  readonly #listeners: ((step: Step) => void)[] = []
  readonly #counted = new Set<string>()
  /** The position after each index of the log. */
  readonly #positions = [0]

  constructor(paths: Paths) {
    this.#paths = paths
  }

  /** `position` counts the steps that some member has applied. */
  get position(): number {
    return this.#steps.length
  }

  get state(): State {
    return this.model.state
  }

  /** `positionAt` gives the position of a member that has applied the log up to `index`. */
  positionAt(index: number): number {
    return this.#positions[Math.min(index, this.#positions.length - 1)]!
  }

  onStep(listener: (step: Step) => void): void {
    this.#listeners.push(listener)
  }

  /** `applied` takes an entry when its first member has applied it, and compares each member with the model. */
  applied(id: string, index: number, command: () => Command | undefined, marks: Marks): void {
    if (index >= this.#positions.length) {
      // Founders begin with entries that nobody is seen to apply.
      while (this.#positions.length < index) this.#positions.push(this.position)
      this.#take(index, command())
      this.#positions.push(this.position)
    }
    this.compare(id, index, marks)
  }

  /** `compare` checks a member that has the state after `index`, be it from entries or from a snapshot. */
  compare(id: string, index: number, { revision, compactRevision }: Marks): void {
    const position = this.positionAt(index)
    const state = this.states[position]!
    if (revision === state.revision && compactRevision === state.compactRevision) return
    const step = this.#steps[position - 1]
    const isDenied = step?.index === index && isDenial(step.outcome)
    throw new Violation(
      isDenied ? 'auth-follows' : 'v3-history',
      `${id} has revision ${revision}, compacted at ${compactRevision}, after entry ${index}; the model has ${state.revision} and ${state.compactRevision}`,
      step === undefined ? [] : [showStep(step)],
    )
  }

  #take(index: number, command: Command | undefined): void {
    if (command === undefined) return
    const { session, sequence, change, who } = command
    if (session !== 0 && this.#counted.has(`${session} ${sequence}`)) {
      this.#paths.fired('entry-repeated')
      return
    }
    if (change.type === 'alarm' && change.alarm === 'corrupt')
      throw new Violation('equal-hash', `entry ${index} calls ${change.member} corrupt`)
    this.#counted.add(`${session} ${sequence}`)
    const step = { ...command, position: this.position + 1, index, outcome: this.model.apply(change, who) }
    this.#steps.push(step)
    this.states.push(this.model.state)
    this.#count(step)
    for (const listener of this.#listeners) listener(step)
  }

  #count({ change, outcome }: Step): void {
    const paths = this.#paths
    if (outcome === ERRORS.permissionDenied) paths.fired('write-denied')
    if (outcome === ERRORS.compacted && change.type === 'txn') paths.fired('txn-refused')
    if (outcome instanceof Status) return
    if (change.type === 'alarm' && change.isRaised) paths.fired('write-over-quota')
    if (change.type === 'checkpoint') paths.fired('lease-checkpointed')
    if (change.type !== 'compact') return
    paths.fired('compacted')
    if (this.model.eventsAt(change.revision).some(({ kv }) => kv.version === 0))
      paths.fired('compacted-at-delete')
  }
}

/** `isDenial` tells whether an outcome refuses the sender, whatever was asked. */
export function isDenial(outcome: Outcome): boolean {
  const denials = [ERRORS.permissionDenied, ERRORS.authOldRevision, ERRORS.userEmpty]
  return outcome instanceof Status && denials.some(({ message }) => message === outcome.message)
}

/** `showStep` describes a step for the report of a violation. */
export function showStep({ index, change, outcome }: Step): string {
  return `entry ${index}: ${showRequest(change)} -> ${showOutcome(outcome)}`
}
