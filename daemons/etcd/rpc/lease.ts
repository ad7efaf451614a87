import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { Lease } from '#lib/etcd/v3/generated/lease_pb.js'
import type { Call } from '#lib/grpc/call.ts'
import { Status } from '#lib/grpc/status.ts'
import { Failure } from '../member/service.ts'
import type { Granted } from '../member/service-v3.ts'
import type { LeaseId } from '../mvcc/types.ts'
import { afterBarrier, unless, withSender, write } from './access.ts'
import type { RpcContext } from './context.ts'
import { KeepAliveCall } from './keepalive.ts'
import { headerOf, type MethodsOf, statusOf, unary } from './method.ts'
import { bytesOf, clamp } from './requests.ts'

const TTL_SECONDS_MAX = 9_000_000_000

/** `leaseService` makes the methods of the Lease service. */
export function leaseService(context: RpcContext): MethodsOf<typeof Lease> {
  const { v3 } = context
  const { store, users } = v3
  return {
    leaseGrant: unary(Lease.method.leaseGrant, ({ ID, TTL }, answer, call) => {
      if (TTL > TTL_SECONDS_MAX) return answer(ERRORS.ttlTooLarge)
      grant(context, call, ID, Math.max(0, clamp(TTL)), ({ id, ttlSeconds, revision }) =>
        answer({ header: headerOf(context, revision), ID: id, TTL: BigInt(ttlSeconds) }),
      )
    }),
    leaseRevoke: unary(Lease.method.leaseRevoke, ({ ID }, answer, call) =>
      write(context, call, { type: 'revoke', id: ID }, ({ revision }) =>
        answer({ header: headerOf(context, revision) }),
      ),
    ),
    leaseKeepAlive: { takes: 'stream', open: call => new KeepAliveCall(context, call) },
    leaseTimeToLive: unary(Lease.method.leaseTimeToLive, ({ ID, keys }, answer, call) =>
      v3.timeToLive(ID, seconds => {
        if (seconds instanceof Failure) return answer(statusOf(seconds))
        // The leader knows only the time. The rest is read here, where the grant may not be applied yet.
        afterBarrier(context, call, () =>
          withSender(context, call, who => {
            const refusal = keys ? users.permitLease('read', ID, who, store) : undefined
            const lease = store.lease(ID)
            const header = headerOf(context)
            if (refusal !== undefined || lease === undefined || seconds < 0)
              return answer(refusal ?? { header, ID, TTL: -1n })
            const times = { TTL: BigInt(seconds), grantedTTL: BigInt(lease.ttlSeconds) }
            answer({ header, ID, ...times, keys: keys ? store.keysOf(ID).map(bytesOf) : [] })
          }),
        )
      }),
    ),
    leaseLeases: unary(Lease.method.leaseLeases, (_request, answer, call) =>
      withSender(context, call, who => {
        const ids = v3.leaseIds()
        let refusal = users.permitUser(who)
        for (const id of ids) refusal ??= users.permitLease('read', id, who, store)
        unless(refusal, call, () => answer({ header: headerOf(context), leases: ids.map(ID => ({ ID })) }))
      }),
    ),
  }
}

/** `grant` grants a lease to the sender of a call. A refusal ends the call. */
export function grant(
  context: RpcContext,
  call: Call,
  id: LeaseId,
  ttlSeconds: number,
  done: (granted: Granted) => void,
): void {
  withSender(context, call, who =>
    context.v3.grant(id, ttlSeconds, who, result => {
      if (result instanceof Status || result instanceof Failure) call.end(statusOf(result))
      else done(result)
    }),
  )
}
