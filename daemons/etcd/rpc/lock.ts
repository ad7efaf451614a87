import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { Lock } from '#lib/etcd/v3/generated/lock_pb.js'
import { write } from './access.ts'
import type { RpcContext } from './context.ts'
import { headerOf, type MethodsOf, unary } from './method.ts'
import type { Queues } from './queue.ts'
import { bytesOf, deleteOf, keyOf, NO_BYTES } from './requests.ts'

/** `lockService` makes the methods of the Lock service. */
export function lockService(context: RpcContext, queues: Queues): MethodsOf<typeof Lock> {
  return {
    lock: unary(Lock.method.lock, ({ name, lease }, answer, call) =>
      queues.enter(call, { name: keyOf(name), lease, value: NO_BYTES }, ({ key }, revision) =>
        answer({ header: headerOf(context, revision), key: bytesOf(key) }),
      ),
    ),
    unlock: unary(Lock.method.unlock, ({ key }, answer, call) => {
      if (key.length === 0) return answer(ERRORS.emptyKey)
      write(context, call, deleteOf(keyOf(key)), ({ revision }) =>
        answer({ header: headerOf(context, revision) }),
      )
    }),
  }
}
