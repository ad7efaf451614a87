/** `InvariantError` reports a state that Raft's proof rules out: a bug, a lying disk, or two members with one id. */
export class InvariantError extends Error {
  constructor(message: string) {
    super(message)
    this.name = 'InvariantError'
  }
}

/** `invariant` throws if the condition is false, because continuing could lose acknowledged writes. */
export function invariant(holds: boolean, message: string): asserts holds {
  if (!holds) throw new InvariantError(message)
}

/**
 * `ForgottenError` reports that a member has lost its promises: its data was rolled back, or two processes run on
 * copies of it. The cause is not a bug, and the operator can fix it.
 */
export class ForgottenError extends InvariantError {
  /** `isOwn` says whether this member is the one that forgot, as far as one can tell. */
  readonly isOwn: boolean

  constructor(message: string, isOwn: boolean) {
    super(message)
    this.isOwn = isOwn
  }
}
