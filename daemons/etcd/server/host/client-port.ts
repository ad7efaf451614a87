import type { Request } from '#lib/http/request.ts'
import type { Response } from '#lib/http/response.ts'

/** The most requests that may wait for the member to be ready. Further ones get a 503. */
const WAITING_MAX = 1024
/** The limit on the total size of their bodies. */
const WAITING_BYTES_MAX = 64 * 1024 * 1024

export type Handler = (request: Request, response: Response) => void

/** `RequestGate` queues client requests from the moment the port listens until there is a handler. */
export class RequestGate {
  #handler: Handler | undefined
  #waiting: [Request, Response][] = []
  #waitingBytes = 0

  readonly answer: Handler = (request, response) => {
    if (this.#handler !== undefined) this.#handler(request, response)
    else if (this.#waiting.length < WAITING_MAX && this.#waitingBytes < WAITING_BYTES_MAX) {
      this.#waiting.push([request, response])
      this.#waitingBytes += request.bodyBytes
    } else response.end(503, '', 'the server has not started\n')
  }

  /** `open` sets the handler and passes it the queued requests. */
  open(handler: Handler): void {
    this.#handler = handler
    for (const [request, response] of this.#waiting.splice(0))
      response.guard(() => handler(request, response))(undefined)
  }
}
