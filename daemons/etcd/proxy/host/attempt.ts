import { type ClientRequest, type IncomingMessage, request as requestPlain } from 'node:http'
import { headerBlock } from '#lib/http/header.ts'
import type { ClientAgent } from '#lib/http/host/client.ts'
import { CERTIFICATE_HEADER, certificateRefused } from '#lib/http/refusal.ts'
import { jsonMessage } from '#lib/http/reply.ts'
import type { Request } from '#lib/http/request.ts'
import type { Response } from '#lib/http/response.ts'
import { request as requestEncrypted } from '#lib/tls/host/https.ts'
import type { Config } from '../../config/config.ts'
import type { Endpoint } from '../director.ts'
import { backwardHeaders, forwardHeaders } from '../headers.ts'
import type { Pulse } from './pulse.ts'

/** `AttemptOptions` holds the dependencies of an `Attempt`. */
export interface AttemptOptions {
  agent: ClientAgent
  config: Config
  pulse: Pulse
  failed(endpoint: Endpoint, error: Error): void
}

/** One request on its way through the endpoints. */
export class Attempt {
  readonly #request: Request
  readonly #response: Response
  readonly #turn: readonly Endpoint[]
  readonly #options: AttemptOptions
  #at = 0
  #isCancelled = false
  #destroy: () => void = () => {}

  constructor(request: Request, response: Response, turn: readonly Endpoint[], options: AttemptOptions) {
    this.#request = request
    this.#response = response
    this.#turn = turn
    this.#options = options
  }

  /** The client is gone. */
  cancel(): void {
    this.#isCancelled = true
    this.#destroy()
  }

  /** Asks the next endpoint, or says that there is none left. */
  next(): void {
    const endpoint = this.#turn[this.#at++]
    if (endpoint === undefined) {
      const text = `httpproxy: unable to get response from ${this.#turn.length} endpoint(s)`
      const { status, headers, body } = jsonMessage(502, text)
      this.#response.end(status, headers, body)
      return
    }
    this.#ask(endpoint)
  }

  #ask(endpoint: Endpoint): void {
    const { method } = this.#request
    const { config, pulse, failed } = this.#options
    const { proxyDialTimeoutMs, proxyWriteTimeoutMs, proxyReadTimeoutMs } = config
    const isEncrypted = endpoint.url.startsWith('https:')
    const call = this.#open(endpoint, isEncrypted)
    let isOver = false
    let mayBeDone = false
    let endWait = (): void => {}
    const fail = (error: Error): void => {
      endWait()
      if (isOver || this.#isCancelled) return
      isOver = true
      call.destroy()
      failed(endpoint, error)
      if (mayBeDone) this.#at = this.#turn.length
      this.next()
    }
    const bound = (what: string, ms: number): void => {
      endWait()
      const timer = ms > 0 ? setTimeout(() => fail(new Error(`${what} timed out`)), ms) : undefined
      endWait = () => clearTimeout(timer)
    }
    const isConnected = (): void => {
      // From here on the member may have read all of it: a write must not be done twice.
      mayBeDone = method !== 'GET' && method !== 'HEAD'
      bound('the request', proxyWriteTimeoutMs)
    }
    this.#destroy = () => {
      endWait()
      call.destroy()
    }
    bound('the connection', proxyDialTimeoutMs)
    call.on('socket', socket => {
      if (!socket.connecting) isConnected()
      else socket.once(isEncrypted ? 'secureConnect' : 'connect', isConnected)
    })
    call.on('finish', () => {
      endWait()
      if (!isOver) endWait = pulse.wait(endpoint, fail)
    })
    if (proxyReadTimeoutMs > 0)
      call.setTimeout(proxyReadTimeoutMs, () => call.destroy(new Error('the answer timed out')))
    call.on('error', fail)
    call.on('response', answer => {
      const refusal = answer.headers[CERTIFICATE_HEADER.toLowerCase()]
      if (refusal !== undefined) {
        mayBeDone = false
        fail(new Error(certificateRefused(String(refusal))))
        return
      }
      endWait()
      isOver = true
      this.#pass(answer)
    })
    call.end(this.#request.body)
  }

  #open(endpoint: Endpoint, isEncrypted: boolean): ClientRequest {
    const { method, target, body, peer } = this.#request
    const { agent } = this.#options
    const url = new URL(endpoint.url)
    const headers = forwardHeaders(this.#request.headers(), peer?.address ?? '')
    return (isEncrypted ? requestEncrypted : requestPlain)({
      host: url.hostname.replace(/^\[|\]$/g, ''),
      port: url.port,
      method,
      path: target,
      headers: { ...Object.fromEntries(headers), 'Content-Length': body.length },
      agent: isEncrypted ? agent.encrypted : agent.plain,
      setHost: true,
    })
  }

  #pass(answer: IncomingMessage): void {
    const response = this.#response
    if (response.isGone) return
    const headers = headerBlock(backwardHeaders(answer.rawHeaders))
    response.start(answer.statusCode ?? 502, headers)
    response.onDrain = () => answer.resume()
    answer.on('data', (piece: Buffer) => {
      if (!response.write(piece)) answer.pause()
    })
    answer.on('end', () => response.finish())
    // A body that breaks off must not look whole to the client.
    answer.on('error', () => response.abort())
  }
}
