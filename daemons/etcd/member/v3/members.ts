import { ERRORS } from '#lib/etcd/v3/errors.ts'
import type { Status } from '#lib/grpc/status.ts'
import { type ChangeRefusal, Failure, type FailureKind } from '../service.ts'

const REFUSALS: Record<ChangeRefusal['refused'], Status> = {
  idExists: ERRORS.memberExists,
  peerUrlExists: ERRORS.peerUrlExists,
  idNotFound: ERRORS.memberNotFound,
  idRemoved: ERRORS.memberNotFound,
  unhealthy: ERRORS.unhealthy,
  failed: ERRORS.timeout,
}

const FAILURES: Partial<Record<FailureKind, Status>> = {
  timeoutLeaderFailed: ERRORS.timeoutLeaderFailed,
  timeoutConnectionLost: ERRORS.timeoutConnectionLost,
  stopped: ERRORS.stopped,
  tooManyRequests: ERRORS.tooManyRequests,
  noLeader: ERRORS.noLeader,
}

/** `statusOfRefusal` words a refused or failed change of members as the v3 API does. */
export function statusOfRefusal(refusal: ChangeRefusal | Failure): Status {
  const cause = refusal instanceof Failure ? refusal : refusal.cause
  if (cause instanceof Failure) return FAILURES[cause.kind] ?? ERRORS.timeout
  return cause === undefined ? REFUSALS[(refusal as ChangeRefusal).refused] : ERRORS[cause]
}
