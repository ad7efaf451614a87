import { randomBytes } from 'node:crypto'
import { CrossOrigin } from '#lib/http/cors.ts'
import { headerLine } from '#lib/http/header.ts'
import { cleanTarget } from '#lib/http/path.ts'
import { jsonMessage, methodNotAllowed, movedPermanently, notFound, textError } from '#lib/http/reply.ts'
import type { Request } from '#lib/http/request.ts'
import type { Response } from '#lib/http/response.ts'
import { METRICS_TYPE, type Metrics } from '#lib/metrics/metrics.ts'
import { Accounts } from '../../auth/accounts.ts'
import { Guard } from '../../auth/guard.ts'
import { type PasswordEnv, Passwords } from '../../auth/passwords.ts'
import type { MemberService } from '../../member/service.ts'
import type { V3Service } from '../../member/service-v3.ts'
import { AccountsPart, AUTH } from '../accounts.ts'
import { type ApiContext, JSON_TYPE, jsonReply, type Part, send, TEXT_TYPE } from '../context.ts'
import { hostRefusal } from '../hosts.ts'
import { KEYS, Keys } from '../keys.ts'
import { MEMBERS, Members, renderMachines } from '../members.ts'
import { memberMetrics } from '../metrics.ts'
import { addV3Metrics } from '../metrics-v3.ts'
import { isProbe, Probes } from '../probes.ts'
import { STATISTICS, statistics } from '../statistics.ts'
import { Traffic } from '../traffic.ts'
import { renderVariables } from '../variables.ts'
import { WRITES, Writes } from '../writes.ts'
import { processFacts, variableFacts } from './process.ts'
import { Watches } from './watches.ts'

export interface ApiOptions {
  service: MemberService
  /** Its alarms and sizes go into health checks and metrics. */
  v3?: V3Service
  /** Answers the paths of the v3 API's JSON gateway. */
  gateway?: Part | undefined
  /** Version of this program, such as `3.4.23`. */
  version: string
  /** Origins of web pages that may ask, `*` for all. */
  cors?: readonly string[]
  /** Host names that plain HTTP requests may use; empty or `*` allows any. */
  hostWhitelist?: readonly string[]
  bcryptCost?: number
  /** A client's certificate names a user. */
  clientCertAuth?: boolean
  /** One line for the operator. */
  log?: (line: string) => void
  /** `setLogLevel` sets the lowest level that is logged. It returns false for an unknown level. */
  setLogLevel?: (level: string) => boolean
  /** Milliseconds since 1970. */
  now?: () => number
  /** Milliseconds of a clock that never goes back. */
  clock?: () => number
}

const VARIABLES_HEAD = headerLine('Content-Type', 'application/json; charset=utf-8')
const METRICS_HEAD = headerLine('Content-Type', METRICS_TYPE)
const BCRYPT_COST = 10
const PASSWORD_ENV: PasswordEnv = { randomBytes, later: callback => void setImmediate(callback) }
const GATEWAY = /^\/v3(beta)?\//

/**
 * `Api` answers everything that comes to the client port (docs/protocols/etcd.md, "Transport").
 *
 *     request ─► clean path? ─► host? ─► CORS ─► keys ─► store.read, member.write, member.readBarrier
 *                                               ├ writes ─► member.write, for many keys
 *                                               ├ watches ─► store.watch
 *                                               ├ members ─► member.addMember, …
 *                                               ├ /v3/ ─► the gateway
 *                                               └ statistics, version, health, machines
 */
export class Api {
  readonly metrics: Metrics
  readonly #context: ApiContext
  readonly #cors: CrossOrigin
  readonly #hosts: readonly string[]
  readonly #watches: Watches
  readonly #keys: Keys
  readonly #writes: Writes
  readonly #members: Members
  readonly #accounts: AccountsPart
  readonly #probes: Probes
  readonly #gateway: Part | undefined
  readonly #setLogLevel: (level: string) => boolean

  constructor(options: ApiOptions) {
    const { service, version, now = Date.now, cors = ['*'], hostWhitelist = [] } = options
    const { clock = () => performance.now() } = options
    this.metrics = memberMetrics(service, version, processFacts)
    if (options.v3 !== undefined) addV3Metrics(this.metrics, options.v3)
    this.#context = { service, version, now, clock, traffic: new Traffic(this.metrics), log: options.log }
    this.#cors = new CrossOrigin(cors)
    this.#hosts = hostWhitelist
    this.#watches = new Watches(this.#context)
    const accounts = new Accounts(service)
    const passwords = new Passwords(PASSWORD_ENV, options.bcryptCost ?? BCRYPT_COST)
    const guard = new Guard(accounts, passwords, options.clientCertAuth ?? false, options.v3?.users)
    this.#keys = new Keys(this.#context, this.#watches, guard)
    this.#writes = new Writes(this.#context, guard)
    this.#members = new Members(this.#context, guard)
    this.#accounts = new AccountsPart(this.#context, accounts, passwords, guard)
    this.#probes = new Probes(this.#context, options.v3)
    this.#gateway = options.gateway
    this.#setLogLevel = options.setLogLevel ?? (() => false)
  }

  /** Clients that watch. */
  get watching(): number {
    return this.#watches.size
  }

  /** Answers one request, now or later. */
  answer(request: Request, response: Response): void {
    const cors = this.#cors.headers(this.#cors.dependsOnOrigin ? request.header('origin') : undefined)
    const refusal = hostRefusal(this.#hosts, request)
    if (refusal !== undefined) {
      send(response, cors, refusal)
      return
    }
    if (request.method === 'OPTIONS') {
      response.end(200, cors)
      return
    }
    const target = cleanTarget(request.path, request.query)
    if (target === 'invalid') send(response, cors, textError(400, '400 Bad Request'))
    else if (target !== undefined) send(response, cors, movedPermanently(request.method, target.location))
    else this.#route(request, response, cors)
  }

  /** `close` ends the watches, which would not end by themselves. */
  close(): void {
    this.#watches.close()
  }

  #route(request: Request, response: Response, cors: string): void {
    const path = request.decodedPath
    if (isBelow(path, KEYS)) this.#keys.answer(request, path, response, cors)
    else if (path === WRITES) this.#writes.answer(request, response, cors)
    else if (isBelow(path, MEMBERS)) this.#members.answer(request, path, response, cors)
    else if (isBelow(path, AUTH)) this.#accounts.answer(request, path, response, cors)
    else if (isProbe(path)) this.#probes.answer(request, path, response, cors)
    else if (this.#gateway !== undefined && GATEWAY.test(path)) this.#gateway(request, path, response, cors)
    else if (path === '/config/local/log') this.#logLevel(request, response, cors)
    else if (path.startsWith(`${STATISTICS}/`))
      send(response, cors, statistics(this.#context, request.method, path))
    else this.#page(request.method, path, response, cors)
  }

  #page(method: string, path: string, response: Response, cors: string): void {
    const { service, version } = this.#context
    if (path === '/version') {
      if (method !== 'GET') send(response, cors, methodNotAllowed(['GET']))
      else {
        const cluster = service.clusterVersion ?? 'not_decided'
        send(response, cors, jsonReply(200, `{"etcdserver":"${version}","etcdcluster":"${cluster}"}`))
      }
    } else if (path === '/metrics') {
      if (method === 'GET') response.end(200, cors + METRICS_HEAD, this.metrics.text())
      else send(response, cors, methodNotAllowed(['GET']))
    } else if (path === '/debug/vars') {
      if (method === 'GET')
        response.end(200, cors + VARIABLES_HEAD, renderVariables(service, variableFacts()))
      else send(response, cors, methodNotAllowed(['GET']))
    } else if (path === '/v2/machines') {
      if (method !== 'GET' && method !== 'HEAD') send(response, cors, methodNotAllowed(['GET', 'HEAD']))
      else response.end(200, cors + TEXT_TYPE, renderMachines(service.members()))
    } else send(response, cors, notFound())
  }

  #logLevel(request: Request, response: Response, cors: string): void {
    if (request.method !== 'PUT') {
      send(response, cors, methodNotAllowed(['PUT']))
      return
    }
    let level: unknown
    try {
      level = (JSON.parse(request.body.toString('utf8')) as { Level?: unknown } | null)?.Level
    } catch {
      response.end(400, cors + JSON_TYPE, '{"message":"Invalid json body"}')
      return
    }
    if (typeof level !== 'string' || !this.#setLogLevel(level))
      send(response, cors, jsonMessage(400, `Invalid log level ${typeof level === 'string' ? level : ''}`))
    else response.end(204, cors)
  }
}

function isBelow(path: string, folder: string): boolean {
  return path.startsWith(folder) && (path.length === folder.length || path[folder.length] === '/')
}
