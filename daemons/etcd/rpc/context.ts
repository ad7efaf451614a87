import type { Call } from '#lib/grpc/call.ts'
import type { Status } from '#lib/grpc/status.ts'
import type { Env } from '../env.ts'
import type { MemberService } from '../member/service.ts'
import type { V3Service } from '../member/service-v3.ts'
import type { Who } from '../users/types.ts'

/** `RpcContext` holds what all services of the v3 API share. */
export interface RpcContext {
  readonly member: MemberService
  readonly v3: V3Service
  readonly env: Pick<Env, 'now' | 'wallClock' | 'setTimer' | 'random'>
  /**
   * `identify` finds the sender of a call by its token or its certificate. It calls back before it returns, unless the
   * token comes from an entry that is not applied here yet.
   */
  identify(call: Call, done: (who: Who | Status) => void): void
}
