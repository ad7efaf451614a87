import {
  create,
  type DescMessage,
  fromBinary,
  type MessageInitShape,
  type MessageShape,
  toBinary,
} from '@bufbuild/protobuf'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import type { Call, Method } from '#lib/grpc/call.ts'
import { CODE, Status } from '#lib/grpc/status.ts'
import type { Failure, FailureKind } from '../member/service.ts'
import type { RpcContext } from './context.ts'

/** `UNREADABLE` answers bytes that are not a message of the method. */
export const UNREADABLE = new Status(CODE.internal, 'grpc: error unmarshalling request: unexpected EOF')

const STATUS_OF: Record<FailureKind, Status> = {
  timeout: ERRORS.timeout,
  timeoutLeaderFailed: ERRORS.timeoutLeaderFailed,
  timeoutConnectionLost: ERRORS.timeoutConnectionLost,
  stopped: ERRORS.stopped,
  cancelled: ERRORS.cancelled,
  noSpace: ERRORS.noSpace,
  diskHangs: new Status(CODE.unavailable, 'etcdserver: the disk of this member does not answer'),
  tooLarge: ERRORS.requestTooLarge,
  tooManyRequests: ERRORS.tooManyRequests,
  noLeader: ERRORS.noLeader,
}

/** `statusOf` words a member's failure as the v3 API does. */
export function statusOf(failure: Failure | Status): Status {
  return failure instanceof Status ? failure : STATUS_OF[failure.kind]
}

/** `learnerRefusal` has the code that the caller's version of Go's client takes as a reason to try another endpoint. */
export function learnerRefusal(call: Call): Status {
  const [major = 0, minor = 0] = call.metadata('client-api-version')?.split('.', 2).map(Number) ?? []
  return major > 3 || (major === 3 && minor >= 6) ? ERRORS.notForLearnerSince36 : ERRORS.notForLearner
}

/** `decode` reads a request. @throws Status for bytes that are not one */
export function decode<D extends DescMessage>(schema: D, bytes: Uint8Array): MessageShape<D> {
  try {
    return fromBinary(schema, bytes, { readUnknownFields: false })
  } catch {
    throw UNREADABLE
  }
}

/** `encode` writes a response. */
export function encode<D extends DescMessage>(schema: D, message: MessageInitShape<D>): Uint8Array {
  return toBinary(schema, create(schema, message))
}

/** `unary` makes a method of one request and one response. */
export function unary<I extends DescMessage, O extends DescMessage>(
  { input, output }: { input: I; output: O },
  run: (
    request: MessageShape<I>,
    answer: (response: MessageInitShape<O> | Status) => void,
    call: Call,
  ) => void,
): Method {
  return {
    takes: 'one',
    run(bytes, call) {
      const answer = (response: MessageInitShape<O> | Status): void =>
        response instanceof Status ? call.end(response) : call.reply(encode(output, response))
      run(decode(input, bytes), answer, call)
    },
  }
}

/** `headerOf` makes the header of a response. */
export function headerOf({ member, v3 }: RpcContext, revision: number = v3.store.revision) {
  return {
    clusterId: BigInt(`0x${member.clusterId}`),
    memberId: BigInt(`0x${member.id}`),
    revision: BigInt(revision),
    raftTerm: BigInt(member.term),
  }
}

/** `MethodsOf` has a method for each one of a generated service, by its name in lowerCamelCase. */
export type MethodsOf<S extends { method: object }> = Record<keyof S['method'], Method>
