import type { DescMethod } from '@bufbuild/protobuf'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import type { Methods } from '#lib/grpc/call.ts'
import { parseTimeout } from '#lib/grpc/headers.ts'
import { CODE, Status } from '#lib/grpc/status.ts'
import { headerLine } from '#lib/http/header.ts'
import { type Reply, textError } from '#lib/http/reply.ts'
import type { Request } from '#lib/http/request.ts'
import type { Response } from '#lib/http/response.ts'
import type { Env } from '../env.ts'
import { GatewayCall } from './call.ts'
import { errorBody, httpStatusOf } from './errors.ts'
import { readRequests } from './read-json.ts'
import { routeOf } from './routes.ts'

export interface GatewayOptions {
  methods: Methods
  /** The most bytes of a request in protobuf, as for gRPC. */
  messageBytesMax: number
  setTimer: Env['setTimer']
  /** `namesUsers` tells whether gRPC takes the name in a client's certificate as its user at this moment. */
  namesUsers(): boolean
}

/** Timers fire at once beyond this, so a later deadline is none. */
const TIMER_MS_MAX = 2 ** 31 - 1
const JSON_TYPE = headerLine('Content-Type', 'application/json')
const NOT_FOUND = replyOf(new Status(CODE.notFound, 'Not Found'))
const ONLY_POST: Reply = {
  status: 405,
  headers: headerLine('Allow', 'POST') + JSON_TYPE,
  body: errorBody(new Status(CODE.unimplemented, 'Method Not Allowed')),
}
const FOREIGN_PAGE = replyOf(
  new Status(CODE.permissionDenied, 'etcdserver: the origin of this request is not listed in --cors'),
)
const NAMED_CERTIFICATE = textError(
  400,
  'CommonName of client sending a request against gateway will be ignored and not used as expected',
)

/** `Gateway` serves the methods of the v3 API as JSON over HTTP/1.1 (docs/protocols/etcd-v3.md, "The JSON gateway"). */
export class Gateway {
  readonly #options: GatewayOptions

  constructor(options: GatewayOptions) {
    this.#options = options
  }

  /**
   * `serve` answers a request for a path below `/v3/` or `/v3beta/`.
   *
   * @param cors the headers that `CrossOrigin` gives the request: none if its origin is not allowed
   */
  serve(request: Request, response: Response, cors: string): void {
    if (response.isGone) return
    const refuse = ({ status, headers, body }: Reply): void => response.end(status, cors + headers, body)
    const route = routeOf(request.decodedPath)
    if (request.clientCertificate?.commonName && this.#options.namesUsers()) refuse(NAMED_CERTIFICATE)
    else if (route === undefined) refuse(NOT_FOUND)
    else if (request.method !== 'POST') refuse(ONLY_POST)
    else if (cors === '' && isFromOtherSite(request)) refuse(FOREIGN_PAGE)
    else {
      const refusal = this.#call(route, request, response, cors)
      if (refusal !== undefined) refuse(replyOf(refusal))
    }
  }

  #call(route: DescMethod, request: Request, response: Response, cors: string): Status | undefined {
    const requests = this.#read(route, request)
    if (requests instanceof Status) return requests
    const timeout = request.header('grpc-timeout')
    const timeoutMs = timeout === undefined ? Number.POSITIVE_INFINITY : parseTimeout(timeout)
    if (timeoutMs === undefined) return new Status(CODE.invalidArgument, `invalid grpc-timeout: ${timeout}`)

    const call = new GatewayCall(route, request, response, cors + JSON_TYPE)
    const method = this.#options.methods.get(call.path)
    if (method === undefined)
      return new Status(
        CODE.unimplemented,
        `unknown method ${route.name} for service ${route.parent.typeName}`,
      )
    if (timeoutMs <= TIMER_MS_MAX)
      call.onOver = this.#options.setTimer(timeoutMs, () => call.cancel(ERRORS.deadlineExceeded))
    call.start(method, requests)
    return undefined
  }

  #read(route: DescMethod, request: Request): Uint8Array[] | Status {
    const { messageBytesMax } = this.#options
    const tooLarge = (bytes: number | string): Status =>
      new Status(
        CODE.resourceExhausted,
        `grpc: received message larger than max (${bytes} vs. ${messageBytesMax})`,
      )
    if (request.bodyTooLarge) return tooLarge(request.bodyLength < 0 ? 'a chunked body' : request.bodyLength)
    try {
      const requests = readRequests(route.input, request.body, route.methodKind === 'bidi_streaming')
      const large = requests.find(bytes => bytes.length > messageBytesMax)
      return large === undefined ? requests : tooLarge(large.length)
    } catch (error) {
      if (error instanceof Status) return error
      throw error
    }
  }
}

/**
 * A browser sends a page's POST without asking first, and only hides the answer. Without this check, any page could
 * write and delete keys, whatever `--cors` says.
 */
function isFromOtherSite(request: Request): boolean {
  const origin = request.header('origin')
  return origin !== undefined && origin.replace(/^https?:\/\//, '') !== request.header('host')
}

function replyOf(status: Status): Reply {
  return { status: httpStatusOf(status), headers: JSON_TYPE, body: errorBody(status) }
}
