import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import type { Call, Method } from '#lib/grpc/call.ts'
import { Status } from '#lib/grpc/status.ts'
import { isReadOnly, validate } from '../mvcc/requests.ts'
import type { KvRequest, KvResult } from '../mvcc/types.ts'
import { read, write } from './access.ts'
import { decodeDelete, decodePut, decodeRange, decodeTxn } from './codec/requests.ts'
import type { Responses } from './codec/responses.ts'
import type { RpcContext } from './context.ts'
import { headerOf, learnerRefusal, type MethodsOf, unary } from './method.ts'
import { clamp } from './requests.ts'

/** `kvService` makes the methods of the KV service. */
export function kvService(
  context: RpcContext,
  responses: Responses,
  txnOpsMax: number,
): MethodsOf<typeof KV> {
  const { v3 } = context
  const reply = (result: KvResult, call: Call): void => {
    const response = responses.result(result)
    if (response instanceof Status) call.end(response)
    else call.reply(response)
  }
  const method = (decode: (bytes: Uint8Array) => KvRequest): Method => ({
    takes: 'one',
    run(bytes, call) {
      const request = decode(bytes)
      const refusal = validate(request, txnOpsMax)
      if (refusal !== undefined) call.end(refusal)
      else if (request.type === 'range') {
        if (v3.isLearner && !request.serializable) call.end(learnerRefusal(call))
        else read(context, call, request, reply)
      } else if (request.type === 'txn' && isReadOnly(request)) read(context, call, request, reply)
      else write(context, call, request, reply)
    },
  })
  return {
    range: method(decodeRange),
    put: method(decodePut),
    deleteRange: method(decodeDelete),
    txn: method(decodeTxn),
    compact: unary(KV.method.compact, (request, answer, call) =>
      write(context, call, { type: 'compact', revision: clamp(request.revision) }, () => {
        const done = (): void => answer({ header: headerOf(context) })
        if (request.physical) v3.store.whenCompacted(done)
        else done()
      }),
    ),
  }
}
