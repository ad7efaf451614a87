import { randomBytes } from 'node:crypto'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { GrpcServer } from '#lib/grpc/host/server.ts'
import type { Request } from '#lib/http/request.ts'
import type { Response } from '#lib/http/response.ts'
import type { Metrics } from '#lib/metrics/metrics.ts'
import { Accounts } from '../../auth/accounts.ts'
import { Passwords } from '../../auth/passwords.ts'
import type { Config } from '../../config/config.ts'
import { VERSION } from '../../config/help.ts'
import { v3Of } from '../../config/v3.ts'
import type { Env } from '../../env.ts'
import { Gateway } from '../../gateway/gateway.ts'
import type { Member } from '../../member/member.ts'
import { authMethods } from '../../rpc/auth/service.ts'
import type { RpcContext } from '../../rpc/context.ts'
import { Services } from '../../rpc/services.ts'
import { Identities } from '../../users/identity.ts'
import type { Jwt } from '../../users/jwt.ts'
import { V2Roots } from '../../users/v2-roots.ts'
import { messageBytesMax } from '../sizes.ts'
import type { Log } from './logger.ts'

/** `V3Needs` holds the parts of a running member that the v3 API works on. */
export interface V3Needs {
  member: Member
  env: Env
  metrics: Metrics
  jwt: Jwt | undefined
}

/** `V3Server` joins the services of the v3 API with its two transports, gRPC and JSON. */
export class V3Server {
  readonly grpc: GrpcServer
  readonly #config: Config
  #open: { services: Services; gateway: Gateway } | undefined

  constructor(config: Config, log: Log) {
    const v3 = v3Of(config)
    this.#config = config
    this.grpc = new GrpcServer({
      limits: {
        messageBytesMax: messageBytesMax(v3),
        streamsMax: v3.streamsMax,
        pingGapMsMin: v3.pingGapMsMin,
        keepaliveIntervalMs: v3.pingAfterMs,
        keepaliveTimeoutMs: v3.pingTimeoutMs,
      },
      stopped: ERRORS.stopped,
      deadlineExceeded: ERRORS.deadlineExceeded,
      onError: error => log('warn', 'etcdserver/api/v3rpc', error.message),
    })
  }

  /** `open` makes the services, and passes them the calls that wait. */
  open({ member, env, metrics, jwt }: V3Needs): void {
    const settings = v3Of(this.#config)
    const { electionMs, bcryptCost, clientTls } = this.#config
    const { txnOpsMax, requestBytesMax, progressIntervalMs, tokenTtlMs } = settings
    const { clientCertAuth } = clientTls
    const { v3 } = member
    const v2Roots = new V2Roots(new Accounts(member), tokenTtlMs)
    const identities = new Identities({ member, v3, env }, { tokenTtlMs, jwt, clientCertAuth, v2Roots })
    const context: RpcContext = { member, v3, env, identify: (call, done) => identities.identify(call, done) }
    const passwords = new Passwords(
      { randomBytes, later: callback => void setImmediate(callback) },
      bcryptCost,
    )
    const timesCalls = this.#config.metrics === 'extensive'
    const services = new Services(
      context,
      { version: VERSION, txnOpsMax, requestBytesMax, progressIntervalMs, electionMs, metrics, timesCalls },
      authMethods(context, { identities, passwords, randomBytes }),
    )
    const gateway = new Gateway({
      methods: services.methods,
      messageBytesMax: messageBytesMax(settings),
      setTimer: env.setTimer,
      namesUsers: () => clientCertAuth && v3.users.isEnabled,
    })
    this.#open = { services, gateway }
    this.grpc.open(services.methods)
  }

  /** `serveJson` answers a request below `/v3/`, after `open`. */
  serveJson(request: Request, response: Response, cors: string): void {
    this.#open!.gateway.serve(request, response, cors)
  }

  /** `close` ends the calls that would never end, and refuses new ones. */
  close(): void {
    if (this.#open === undefined) this.grpc.stop()
    else this.#open.services.close()
  }
}
