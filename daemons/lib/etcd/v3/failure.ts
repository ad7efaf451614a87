import { CODE, Status } from '../../grpc/status.ts'
import { ERRORS } from './errors.ts'

/**
 * `Reach` says how far a failed call came. `unreachable`: there was no connection, or the server refused the stream.
 * `foreign`: the peer does not speak gRPC. Neither has executed the call. `sent`: it may have been executed.
 */
export type Reach = 'unreachable' | 'foreign' | 'sent'

/** A `CallError` reports a call of the v3 API that failed. After a deadline, `cause` is the last failure before it. */
export class CallError extends Error {
  readonly status: Status
  readonly reach: Reach

  constructor(status: Status, reach: Reach = 'sent', options?: ErrorOptions) {
    super(status.message, options)
    this.name = 'CallError'
    this.status = status
    this.reach = reach
  }

  /** `code` is gRPC's status code. */
  get code(): number {
    return this.status.code
  }
}

/** The original passes on this error of its Raft when it loses or hands over the lead. Nothing was proposed. */
export const PROPOSAL_DROPPED = new Status(CODE.unknown, 'raft proposal dropped')

/** `isError` tells whether a thrown value is one of `ERRORS`. */
export function isError(error: unknown, status: Status): boolean {
  return error instanceof CallError && error.code === status.code && error.message === status.message
}

/** `isFromLearner` tells whether a learner of any version has refused a call. Nothing was proposed. */
export function isFromLearner(error: unknown): boolean {
  return isError(error, ERRORS.notForLearner) || isError(error, ERRORS.notForLearnerSince36)
}

/** `isUnavailable` tells whether another member, or a later try, may do better. */
export function isUnavailable(error: unknown): error is CallError {
  if (!(error instanceof CallError)) return false
  return error.code === CODE.unavailable || isFromLearner(error) || isError(error, PROPOSAL_DROPPED)
}

/** `isStaleToken` tells whether a client with a password should authenticate again. The call was not executed. */
export function isStaleToken(error: unknown): boolean {
  return [ERRORS.invalidToken, ERRORS.authOldRevision, ERRORS.userEmpty].some(status =>
    isError(error, status),
  )
}

/** `mayRepeat` allows a write to be sent again only when it is certain that nothing was proposed. */
export function mayRepeat(error: CallError, isRepeatable: boolean): boolean {
  if (!isUnavailable(error)) return false
  if (isRepeatable || error.reach !== 'sent') return true
  return isFromLearner(error) || isError(error, ERRORS.noLeader) || isError(error, PROPOSAL_DROPPED)
}

/** Methods that may be executed twice. */
const REPEATABLE = new Set([
  'Range',
  'LeaseKeepAlive',
  'LeaseTimeToLive',
  'LeaseLeases',
  'MemberList',
  'Status',
  'Hash',
  'HashKV',
  'Authenticate',
  'AuthStatus',
  'UserGet',
  'UserList',
  'RoleGet',
  'RoleList',
  'Leader',
  'Check',
])

/** `isRepeatable` tells whether a method, by its name, does no harm when it is executed twice. */
export function isRepeatable(method: string): boolean {
  return REPEATABLE.has(method)
}

/** `abortError` returns the error of a call whose signal has aborted. */
export function abortError(signal: AbortSignal, cause?: unknown): CallError {
  const isTimeout = signal.reason instanceof Error && signal.reason.name === 'TimeoutError'
  const status = isTimeout ? ERRORS.deadlineExceeded : new Status(CODE.cancelled, 'context canceled')
  return new CallError(status, 'sent', { cause })
}

/** `statusOfReason` reads a watch's `cancel_reason`, which is a status in its long form or plain text. */
export function statusOfReason(reason: string): Status {
  const known = Object.values(ERRORS).find(status => reason === status.longForm || reason === status.message)
  return known ?? new Status(CODE.failedPrecondition, reason)
}
