import type { Socket } from 'node:net'
import { totalmem } from 'node:os'
import type { Http2Service, Speaker } from '../../http/host/http2.ts'
import { SocketPeer } from '../../http/host/peer.ts'
import { Http2Sockets } from '../../http2/host/sockets.ts'
import type { Methods } from '../call.ts'
import { limitsFor } from '../limits.ts'
import { type GrpcOptions, Router } from '../router.ts'
import { Session } from '../session.ts'

/** `GrpcServer` serves gRPC on the HTTP/2 connections that any number of `HttpServer`s pass to it. */
export class GrpcServer implements Http2Service {
  readonly #sockets: Http2Sockets
  readonly #router: Router

  /** Without `onError`, errors go to stderr. */
  constructor(options: GrpcOptions = {}) {
    const limits = limitsFor(Math.min(totalmem(), process.constrainedMemory() || totalmem()), options.limits)
    const onError = options.onError ?? (error => process.stderr.write(`${error.message}\n`))
    this.#sockets = new Http2Sockets(limits, onError)
    this.#router = new Router({ ...options, limits, onError }, this.#sockets)
  }

  /** `open` gives the server its methods. Calls wait until then. */
  open(methods: Methods): void {
    this.#router.open(methods)
  }

  /** `stop` ends every call with the status `stopped`, and later ones too. The connections are their servers' to close. */
  stop(): void {
    this.#router.stop()
  }

  serve(socket: Socket, idleTimeoutMs: number): Speaker {
    const session = new Session(this.#router, new SocketPeer(socket))
    return this.#sockets.serve(socket, session, idleTimeoutMs)
  }
}
