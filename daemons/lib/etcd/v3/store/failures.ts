import { CODE, type Status } from '../../../grpc/status.ts'
import { ClusterError, EndpointError, ErrorCode, EtcdError, WrongApiError } from '../../errors.ts'
import { hideLogins } from '../../login.ts'
import { ERRORS } from '../errors.ts'
import { type CallError, isError, isFromLearner, isStaleToken, PROPOSAL_DROPPED } from '../failure.ts'

const SUMMARIES = {
  keyNotFound: 'Key not found',
  compareFailed: 'Compare failed',
  notFile: 'Not a file',
  alreadyExists: 'Key already exists',
  rootReadOnly: 'Root is read only',
  directoryNotEmpty: 'Directory not empty',
  unauthorized: 'The request requires user authentication',
  invalidField: 'Invalid field',
  refreshNeedsTtl: 'A TTL must be provided on refresh',
  historyCleared: 'The event in requested index is outdated and cleared',
} as const

/** With these codes a member has judged the request itself, and every other member would judge it alike. */
const REFUSING: readonly number[] = [
  CODE.invalidArgument,
  CODE.notFound,
  CODE.permissionDenied,
  CODE.failedPrecondition,
  CODE.outOfRange,
  CODE.unauthenticated,
]
/** A member answers these before it proposes anything. */
const UNPROPOSED = [
  ERRORS.noLeader,
  ERRORS.notForLearner,
  ERRORS.notForLearnerSince36,
  ERRORS.tooManyRequests,
  PROPOSAL_DROPPED,
]

/** `refuse` returns the error that v2 has for a case. */
export function refuse(kind: keyof typeof SUMMARIES, about: string, index = 0): EtcdError {
  return new EtcdError(ErrorCode[kind], SUMMARIES[kind], about, index)
}

/** A `RefusedCall` is a call that etcd has refused as a whole. Nothing of it was executed. */
export class RefusedCall extends EtcdError {
  readonly call: CallError

  constructor(call: CallError) {
    const isDenied =
      call.code === CODE.permissionDenied || isStaleToken(call) || isError(call, ERRORS.authFailed)
    const kind = isDenied ? 'unauthorized' : 'invalidField'
    super(ErrorCode[kind], SUMMARIES[kind], call.message, 0)
    this.call = call
  }
}

/** `isRefused` tells whether etcd has refused a call for one of these reasons. */
export function isRefused(error: unknown, ...reasons: Status[]): boolean {
  return error instanceof RefusedCall && reasons.some(reason => isError(error.call, reason))
}

/** `isTooLarge` recognises both etcd's own limit and the higher one of gRPC, whose text contains the sizes. */
export function isTooLarge(error: CallError): boolean {
  if (isError(error, ERRORS.requestTooLarge)) return true
  return error.code === CODE.resourceExhausted && error.message.includes('larger than max')
}

/** `isRefusal` tells whether the fault lies with the request, so that another member would not help. */
export function isRefusal(error: CallError): boolean {
  if (lacksApi(error) || isFromLearner(error)) return false
  return REFUSING.includes(error.code) || isTooLarge(error)
}

/** `isInDoubt` tells whether a call that a member failed to serve may have been executed, or may still be. */
export function isInDoubt(error: CallError): boolean {
  return error.reach === 'sent' && !lacksApi(error) && !UNPROPOSED.some(status => isError(error, status))
}

/** `isElection` tells whether the member is likely to serve in a moment. */
export function isElection(error: CallError): boolean {
  return [ERRORS.noLeader, ERRORS.leaderChanged, PROPOSAL_DROPPED].some(status => isError(error, status))
}

/** `endpointError` describes the failure of one member, in the words of the v2 client where it has some. */
export function endpointError(endpoint: string, error: CallError): EndpointError {
  const name = hideLogins(endpoint)
  const say = (text: string): EndpointError =>
    new EndpointError(text, error.reach !== 'sent', { cause: error })
  if (error.reach === 'unreachable') return say(error.message)
  if (error.code === CODE.deadlineExceeded) return say(`client: endpoint ${name} exceeded header timeout`)
  if (isError(error, ERRORS.noLeader)) return say(`client: etcd member ${name} has no leader`)
  if (isError(error, ERRORS.noSpace))
    return say(`client: etcd member ${name} takes no writes: ${error.message}`)
  return say(`client: etcd member ${name} fails: ${error.message}`)
}

/**
 * `clusterError` returns the error of a call that no endpoint has served.
 *
 * @param failures by endpoint
 * @param apiSetting the program's setting that chooses the API
 */
export function clusterError(failures: ReadonlyMap<string, CallError>, apiSetting: string): Error {
  const reached = [...failures].filter(([, error]) => error.reach !== 'unreachable')
  if (reached.length === 0 || !reached.every(([, error]) => lacksApi(error)))
    return new ClusterError(Array.from(failures, ([endpoint, error]) => endpointError(endpoint, error)))
  const [endpoint, error] = reached[0]!
  const other = isError(error, ERRORS.notCapable) ? 'update all its members' : 'name the port of its gRPC'
  return new WrongApiError(
    `etcd at ${hideLogins(endpoint)} does not serve the v3 API; set ${apiSetting} to 2, or ${other}`,
  )
}

function lacksApi(error: CallError): boolean {
  return error.reach === 'foreign' || error.code === CODE.unimplemented || isError(error, ERRORS.notCapable)
}
