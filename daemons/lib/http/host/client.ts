import {
  type ClientRequest,
  Agent as HttpAgent,
  type IncomingHttpHeaders,
  type IncomingMessage,
  request as requestPlain,
} from 'node:http'
import type { SecureContextOptions } from 'node:tls'
import { errorCode, UserError } from '../../errors.ts'
import { certificateFault } from '../../tls/fault.ts'
import { Agent as HttpsAgent, request as requestEncrypted } from '../../tls/host/https.ts'
import { USER_AGENT } from '../download.ts'
import { LineSplitter } from '../lines.ts'
import { CERTIFICATE_HEADER, certificateRefused } from '../refusal.ts'

/** The default size limit of a response that is read whole. */
const BODY_BYTES_MAX = 64 * 1024 * 1024
/** The size limit of one line of a stream. It fits an event with the server's largest value, escaped. */
const LINE_BYTES_MAX = 64 * 1024 * 1024
const SOCKETS_MAX = 256
const FREE_SOCKETS_MAX = 16

/** Certificates and the like, as of node:tls. */
export type ClientTls = SecureContextOptions & { rejectUnauthorized?: boolean; servername?: string }

/** Connections that are kept for further requests. Its owner closes it. */
export class ClientAgent {
  readonly plain: HttpAgent
  readonly encrypted: HttpsAgent

  /** @param options `proxyEnvironment` has `HTTP_PROXY`, `HTTPS_PROXY` and `NO_PROXY`; without it no proxy is used */
  constructor(options: { tls?: ClientTls; socketsMax?: number; proxyEnvironment?: NodeJS.ProcessEnv } = {}) {
    const { socketsMax: maxSockets = SOCKETS_MAX, proxyEnvironment } = options
    const proxy = proxyEnvironment === undefined ? {} : { proxyEnv: proxyEnvironment }
    const pool = { keepAlive: true, noDelay: true, maxSockets, maxFreeSockets: FREE_SOCKETS_MAX, ...proxy }
    try {
      this.plain = new HttpAgent(pool)
      this.encrypted = new HttpsAgent({ ...pool, ...options.tls })
    } catch (error) {
      if (errorCode(error) !== 'ERR_PROXY_INVALID_CONFIG') throw error
      // Node's message quotes the value, with its password.
      throw new UserError('HTTP_PROXY or HTTPS_PROXY is an invalid URL', 'write it as http://10.0.0.1:3128')
    }
  }

  /** Sets the certificates to present and trust on new connections. Pooled connections are no longer used. */
  setTls(tls: ClientTls): void {
    Object.assign(this.encrypted.options, tls)
  }

  /** `of` returns the pool for a URL's scheme. */
  of(url: URL): HttpAgent {
    return url.protocol === 'https:' ? this.encrypted : this.plain
  }

  close(): void {
    this.plain.destroy()
    this.encrypted.destroy()
  }
}

export interface ClientOptions {
  url: string | URL
  /** `GET` when not given. */
  method?: string
  headers?: Record<string, string>
  body?: string | Uint8Array
  /** The timeout for the whole response, or for its headers with `openLines`. By default there is none. */
  timeoutMs?: number
  /** The longest time without any data. By default there is no limit. */
  silenceMs?: number
  signal?: AbortSignal | undefined
  /** Without one, the connection ends with the answer. */
  agent?: ClientAgent | undefined
  /** Speak over this unix socket instead of the host of the URL. */
  socketPath?: string | undefined
  /** The size limit of the response body. */
  bodyBytesMax?: number
}

/** A complete answer, whatever its status. */
export interface ClientResponse {
  status: number
  /** Names in lower case. */
  headers: IncomingHttpHeaders
  body: Buffer
}

export interface LineResponse {
  status: number
  /** Names in lower case. */
  headers: IncomingHttpHeaders
  /** Throws ClientError when the stream breaks; ends without error after `close`. */
  lines: AsyncIterable<string>
  close(): void
}

/** `ClientError` says why there is no answer. */
export class ClientError extends Error {
  /**
   * `connect`: the server was not reached, so nothing was done. `untrusted`: nothing was done either, because the
   * server's certificate was rejected; a retry does not help. With the other kinds, the request may have been executed.
   */
  readonly kind: 'connect' | 'untrusted' | 'timeout' | 'aborted' | 'broken' | 'too large'
  /** The system's error code: `ECONNREFUSED`, … */
  readonly code: string | undefined

  constructor(kind: ClientError['kind'], message: string, code?: string) {
    super(message)
    this.name = 'ClientError'
    this.kind = kind
    this.code = code
  }
}

/** Sends a request and reads the whole answer. Rejects with ClientError. Redirects are not followed. */
export async function request(options: ClientOptions): Promise<ClientResponse> {
  const call = new Call(options)
  try {
    const response = await call.headers()
    const body = await readAll(response, options.bodyBytesMax ?? BODY_BYTES_MAX)
    return { status: response.statusCode ?? 0, headers: response.headers, body }
  } catch (error) {
    throw call.explain(error)
  } finally {
    call.dispose()
  }
}

/** Sends a request and resolves when the headers arrive; the lines come as they are sent. Rejects with ClientError. */
export async function openLines(options: ClientOptions): Promise<LineResponse> {
  const call = new Call(options)
  try {
    const response = await call.headers()
    call.stopTimer()
    const lines = readLines(call, response)
    return {
      status: response.statusCode ?? 0,
      headers: response.headers,
      lines,
      close: () => call.close(),
    }
  } catch (error) {
    call.dispose()
    throw call.explain(error)
  }
}

/** `Call` tracks one pending request, with its timeouts and its abort signal. */
class Call {
  readonly #options: ClientOptions
  readonly #request: ClientRequest
  readonly #onAbort = () => this.#cut(new ClientError('aborted', 'the request was cancelled'))
  #timer: NodeJS.Timeout | undefined = undefined
  #cause: ClientError | undefined = undefined
  #isConnected = false
  isClosed = false

  constructor(options: ClientOptions) {
    this.#options = options
    const { method = 'GET', headers = {}, body, agent, signal, socketPath, timeoutMs, silenceMs } = options
    const url = new URL(options.url)
    const isEncrypted = url.protocol === 'https:'
    const length = body === undefined ? {} : { 'Content-Length': Buffer.byteLength(body) }
    this.#request = (isEncrypted ? requestEncrypted : requestPlain)(url, {
      method,
      headers: { 'User-Agent': USER_AGENT, ...headers, ...length },
      agent: agent?.of(url) ?? false,
      ...(socketPath === undefined ? {} : { socketPath }),
    })
    this.#request.on('socket', socket => {
      if (!socket.connecting) this.#isConnected = true
      else socket.once('connect', () => (this.#isConnected = true))
    })
    this.#request.on('error', () => {}) // `headers` or the broken response reports it.
    if (timeoutMs !== undefined)
      this.#timer = setTimeout(() => this.#cut(new ClientError('timeout', this.#late())), timeoutMs)
    if (silenceMs !== undefined)
      this.#request.setTimeout(silenceMs, () =>
        this.#cut(new ClientError('timeout', `${url.host} has sent nothing for ${silenceMs} ms`)),
      )
    if (signal?.aborted) this.#onAbort()
    signal?.addEventListener('abort', this.#onAbort)
    this.#request.end(body)
  }

  headers(): Promise<IncomingMessage> {
    return new Promise((resolve, reject) => {
      if (this.#cause !== undefined) reject(this.#cause)
      this.#request.once('response', response => {
        const refusal = response.headers[CERTIFICATE_HEADER.toLowerCase()]
        if (refusal === undefined) {
          resolve(response)
          return
        }
        response.destroy()
        reject(new ClientError('connect', certificateRefused(String(refusal))))
      })
      this.#request.once('error', reject)
    })
  }

  /** Converts any error to a `ClientError`. */
  explain(error: unknown): ClientError {
    if (this.#cause !== undefined) return this.#cause
    if (error instanceof ClientError) return error
    const fault = certificateFault(error)
    if (fault !== undefined) return new ClientError('untrusted', fault, errorCode(error))
    const message = error instanceof Error ? error.message : String(error)
    return new ClientError(this.#isConnected ? 'broken' : 'connect', message, errorCode(error))
  }

  stopTimer(): void {
    clearTimeout(this.#timer)
  }

  close(): void {
    this.isClosed = true
    this.#cut(new ClientError('aborted', 'closed'))
  }

  /** Releases everything but a connection that can be used again. */
  dispose(): void {
    this.stopTimer()
    this.#options.signal?.removeEventListener('abort', this.#onAbort)
    if (this.#cause !== undefined) this.#request.destroy()
  }

  #late(): string {
    return `no answer from ${new URL(this.#options.url).host} within ${this.#options.timeoutMs} ms`
  }

  #cut(cause: ClientError): void {
    this.#cause ??= cause
    this.#request.destroy(cause)
  }
}

async function readAll(response: IncomingMessage, bytesMax: number): Promise<Buffer> {
  const pieces: Buffer[] = []
  let length = 0
  for await (const piece of response as AsyncIterable<Buffer>) {
    length += piece.length
    // Leaving the loop destroys the answer and its connection.
    if (length > bytesMax) throw new ClientError('too large', `the answer is longer than ${bytesMax} bytes`)
    pieces.push(piece)
  }
  return Buffer.concat(pieces)
}

async function* readLines(call: Call, response: IncomingMessage): AsyncIterable<string> {
  const splitter = new LineSplitter(LINE_BYTES_MAX)
  try {
    for await (const piece of response as AsyncIterable<Buffer>) {
      const lines = splitter.push(piece)
      if (lines === undefined)
        throw new ClientError('too large', `a line is longer than ${LINE_BYTES_MAX} bytes`)
      yield* lines
    }
    const last = splitter.end()
    if (last !== undefined) yield last
  } catch (error) {
    if (!call.isClosed) throw call.explain(error)
  } finally {
    call.dispose()
  }
}
