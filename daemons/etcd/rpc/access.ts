import { ERRORS } from '#lib/etcd/v3/errors.ts'
import type { Call } from '#lib/grpc/call.ts'
import { Status } from '#lib/grpc/status.ts'
import { Failure } from '../member/service.ts'
import { isSerializable } from '../mvcc/requests.ts'
import type { Change, KvResult, RangeRequest, Result, TxnRequest } from '../mvcc/types.ts'
import type { Who } from '../users/types.ts'
import type { RpcContext } from './context.ts'
import { statusOf } from './method.ts'

/** `ResultOf` is the result that the store gives for a request. */
type ResultOf<R extends { type: string }> = Extract<
  Result,
  { type: R['type'] extends KvResult['type'] | 'alarm' ? R['type'] : 'done' }
>

/** `withSender` runs `act` for the sender of a call, or ends the call if its token is invalid. */
export function withSender(context: RpcContext, call: Call, act: (who: Who) => void): void {
  context.identify(call, who => {
    if (who instanceof Status) call.end(who)
    else if (!call.isOver) act(who)
  })
}

/** `asUser` runs `act` if any user has sent the call, or if auth is off. Else it ends the call. */
export function asUser(context: RpcContext, call: Call, act: (who: Who) => void): void {
  withSender(context, call, who => unless(context.v3.users.permitUser(who), call, () => act(who)))
}

/** `asRoot` is like `asUser`, for users with the role root. */
export function asRoot(context: RpcContext, call: Call, act: (who: Who) => void): void {
  withSender(context, call, who => unless(context.v3.users.permitRoot(who), call, () => act(who)))
}

/** `asCurrentRoot` is like `asRoot`, but goes by all changes of users that any member has answered before the call. */
export function asCurrentRoot(context: RpcContext, call: Call, act: (who: Who) => void): void {
  afterBarrier(context, call, () => asRoot(context, call, act))
}

/** `unless` ends the call with the refusal if there is one, and else runs `act`. */
export function unless(refusal: Status | Failure | undefined, call: Call, act: () => void): void {
  if (refusal === undefined) act()
  else call.end(statusOf(refusal))
}

/** `afterBarrier` runs `act` when a read is linearizable, or ends the call. */
export function afterBarrier({ member }: RpcContext, call: Call, act: () => void): void {
  member.readBarrier(failure => {
    if (!call.isOver) unless(failure, call, act)
  })
}

/** `write` replicates a change for the sender of a call. A refusal ends the call; `done` gets only a result. */
export function write<C extends Change>(
  context: RpcContext,
  call: Call,
  change: C,
  done: (result: ResultOf<C>, call: Call) => void,
): void {
  withSender(context, call, who =>
    context.v3.write(change, who, result => {
      if (result instanceof Status || result instanceof Failure) call.end(statusOf(result))
      else done(result as ResultOf<C>, call)
    }),
  )
}

/**
 * `read` is like `write`, for a range or a transaction without writes. The permission is checked after the barrier, so
 * that it sees every change of rights that was acknowledged before the call.
 */
export function read<R extends RangeRequest | TxnRequest>(
  context: RpcContext,
  call: Call,
  request: R,
  done: (result: ResultOf<R>, call: Call) => void,
): void {
  const { store, users } = context.v3
  const readNow = (who: Who): void => {
    const { authRevision } = users
    const finish = (result: KvResult | Status): void => {
      if (result instanceof Status) call.end(result)
      else if (users.isEnabled && users.authRevision !== authRevision) call.end(ERRORS.authOldRevision)
      else if (!call.isOver) done(result as ResultOf<R>, call)
    }
    const refusal = users.permit(request, who, store)
    if (refusal !== undefined) call.end(refusal)
    else if (request.type === 'range') store.range(request, finish)
    else store.readTxn(request, finish)
  }
  if (isSerializable(request)) withSender(context, call, readNow)
  else afterBarrier(context, call, () => withSender(context, call, readNow))
}
