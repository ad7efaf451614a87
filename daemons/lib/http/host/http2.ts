import type { Socket } from 'node:net'
import { textError } from '../reply.ts'
import type { Request } from '../request.ts'
import type { Response } from '../response.ts'

/** A `Speaker` is a connection of either protocol, as its server sees it. */
export interface Speaker {
  /** No request is in progress. */
  readonly isIdle: boolean
  /** A request has come since somebody set this to false. */
  wasUsed: boolean
  /** `endSoon` closes the connection after the responses that are due. */
  endSoon(): void
}

/** An `Http2Service` takes over the connections that speak HTTP/2. */
export interface Http2Service {
  /**
   * `serve` gets a paused socket whose input begins with the preface.
   *
   * @param idleTimeoutMs the time that the connection may be without requests; 0 is for ever
   */
  serve(socket: Socket, idleTimeoutMs: number): Speaker
}

/** `onlyGrpc` is the `onRequest` of a port that serves nothing over HTTP/1.1. */
export function onlyGrpc(_request: Request, response: Response): void {
  const { status, headers, body } = textError(505, 'this port serves only gRPC, over HTTP/2')
  response.end(status, headers, body)
}
