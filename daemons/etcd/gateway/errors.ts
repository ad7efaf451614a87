import { CODE, type Status } from '#lib/grpc/status.ts'
import { reasonOf } from '#lib/http/status.ts'

const HTTP_STATUS = new Map<number, number>([
  [CODE.cancelled, 499],
  [CODE.invalidArgument, 400],
  [CODE.deadlineExceeded, 504],
  [CODE.notFound, 404],
  [CODE.alreadyExists, 409],
  [CODE.permissionDenied, 403],
  [CODE.resourceExhausted, 429],
  [CODE.failedPrecondition, 400],
  [CODE.aborted, 409],
  [CODE.outOfRange, 400],
  [CODE.unimplemented, 501],
  [CODE.unavailable, 503],
  [CODE.unauthenticated, 401],
])

/** `httpStatusOf` gives the HTTP status for a failed call. */
export function httpStatusOf({ code }: Status): number {
  return HTTP_STATUS.get(code) ?? 500
}

/** `errorBody` has the fields of both older and newer gateways, because clients read either. */
export function errorBody({ code, message }: Status): string {
  return JSON.stringify({ error: message, code, message })
}

/** `streamErrorLine` is the last line of a stream that fails. */
export function streamErrorLine(status: Status): string {
  const { code, message } = status
  const http = httpStatusOf(status)
  const error = { grpc_code: code, http_code: http, message, http_status: reasonOf(http), code }
  return `${JSON.stringify({ error })}\n`
}
