import {
  type Agent,
  type ClientRequest,
  type IncomingHttpHeaders,
  type IncomingMessage,
  request as requestPlain,
} from 'node:http'
import { unescape as unescapeText } from 'node:querystring'
import { errorCode, UserError } from '../../errors.ts'
import { type RequestOptions, request as requestEncrypted } from '../../tls/host/https.ts'
import { basicLogin, redirectOf, USER_AGENT } from '../download.ts'

/** `DownloadOptions` describes one attempt. Retries are left to the caller, since each has its own patience. */
export interface DownloadOptions {
  /** `GET` by default. No request has a body, and a redirect keeps the method. */
  method?: string
  /** These headers go to every server. */
  headers?: Record<string, string>
  /** These headers, and a login in the URL, go only to the origin of the URL. */
  credentials?: Record<string, string>
  /** With `false`, a redirect is returned like any other answer. */
  followsRedirects?: boolean
  /** The longest wait for the connection, for the headers, and for each piece of the body. */
  silenceMs: number
  /** `pieces` fails when the body comes more slowly, after a first `silenceMs`. */
  bytesPerSecondMin?: number
  /** `agentFor` supplies kept connections and proxies. Without it, each request has a direct connection of its own. */
  agentFor?: (url: URL) => Agent
  /** Certificate authorities and a name resolver in place of the machine's. */
  connection?: Pick<RequestOptions, 'ca' | 'lookup'>
  signal?: AbortSignal | undefined
}

/** `StallError` reports a server that is silent or too slow. */
export class StallError extends Error {}

/** `TooLargeError` reports a body above the caller's limit. */
export class TooLargeError extends UserError {
  readonly bytesMax: number

  constructor(bytesMax: number) {
    super(`is longer than ${bytesMax} bytes`)
    this.bytesMax = bytesMax
  }
}

/**
 * `openDownload` sends a request, follows its redirects, and resolves when the last headers are there, whatever the
 * status. The caller reads or closes the body.
 *
 * @throws UserError, without the URL, when another attempt would not help; else StallError or an error of the network
 */
export async function openDownload(address: string | URL, options: DownloadOptions): Promise<Download> {
  let url = new URL(address)
  const home = url.origin
  const login =
    url.username || url.password ? basicLogin(unescapeText(url.username), unescapeText(url.password)) : {}
  url.username = ''
  url.password = ''
  for (let count = 0; ; count++) {
    const own = url.origin === home ? { ...login, ...options.credentials } : {}
    const headers = { 'User-Agent': USER_AGENT, 'Accept-Encoding': 'identity', ...options.headers, ...own }
    const download = new Download(url, await exchange(url, headers, options), options)
    if (options.followsRedirects === false) return download
    try {
      const next = redirectOf(url, download.status, download.headers.location, count)
      if (next === undefined) return download
      url = next
    } catch (error) {
      download.close()
      throw error
    }
    download.close()
  }
}

/** `Download` holds an answer whose body has not been read yet. */
export class Download {
  /** The URL that answered. After a redirect it may hold a signature, so messages show it by `withoutSecrets`. */
  readonly url: URL
  readonly status: number
  readonly headers: IncomingHttpHeaders
  /** The body as it was sent, for callers that pipe it. */
  readonly response: IncomingMessage
  readonly #options: DownloadOptions

  constructor(url: URL, response: IncomingMessage, options: DownloadOptions) {
    this.url = url
    this.status = response.statusCode ?? 0
    this.headers = response.headers
    this.response = response
    this.#options = options
  }

  /** `pieces` yields the body as it was sent. Time that the caller takes between pieces is not held against the server. */
  async *pieces(): AsyncGenerator<Buffer> {
    const { silenceMs, bytesPerSecondMin } = this.#options
    let creditMs = silenceMs
    let since = performance.now()
    for await (const piece of this.response as AsyncIterable<Buffer>) {
      if (bytesPerSecondMin !== undefined)
        creditMs += (piece.length / bytesPerSecondMin) * 1000 - (performance.now() - since)
      if (creditMs < 0) throw new StallError(`the server sends less than ${bytesPerSecondMin} bytes a second`)
      creditMs = Math.min(creditMs, silenceMs)
      this.#watch(0)
      yield piece
      this.#watch(silenceMs)
      since = performance.now()
    }
  }

  /** `read` returns the whole body. @throws TooLargeError */
  async read(bytesMax: number): Promise<Buffer> {
    if (Number(this.headers['content-length']) > bytesMax) {
      this.close()
      throw new TooLargeError(bytesMax)
    }
    return await gather(this.pieces(), bytesMax)
  }

  /** `close` drops the rest of the body. The connection is kept only if all of it has arrived. */
  close(): void {
    if (this.response.complete) this.response.resume()
    else this.response.destroy()
  }

  #watch(ms: number): void {
    // The socket of a complete answer may serve another request already.
    if (!this.response.complete) this.response.socket?.setTimeout(ms)
  }
}

/** `gather` joins pieces. @throws TooLargeError */
export async function gather(pieces: AsyncIterable<Buffer>, bytesMax: number): Promise<Buffer> {
  const all: Buffer[] = []
  let length = 0
  for await (const piece of pieces) {
    length += piece.length
    if (length > bytesMax) throw new TooLargeError(bytesMax)
    all.push(piece)
  }
  return Buffer.concat(all)
}

/** `describeBreak` gives the text of a network error. A host with several addresses fails with an empty message. */
export function describeBreak(error: Error): string {
  const first: Error = error instanceof AggregateError ? (error.errors[0] ?? error) : error
  if (first.message === 'aborted') return 'the connection broke'
  return first.message.trim().split('\n', 1)[0] || 'connection failed'
}

function exchange(
  url: URL,
  headers: Record<string, string>,
  options: DownloadOptions,
): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    const { signal, silenceMs } = options
    signal?.throwIfAborted()
    const call = openRequest(url, headers, options)
    let response: IncomingMessage | undefined
    let timer: NodeJS.Timeout | undefined
    // Node's own `signal` destroys the request. If its answer is complete but unread, that ends the process with an
    // error on a socket that has gone back to the pool.
    const cut = (error: Error): void => {
      reject(error)
      if (response === undefined) call.destroy(error)
      else response.destroy(error)
    }
    const abort = (): void => cut(signal!.reason)
    const stall = (): void => cut(new StallError(`the server sent nothing for ${silenceMs / 1000} s`))
    signal?.addEventListener('abort', abort)
    // The socket's timeout alone would let a server send its headers byte by byte for days.
    call.on('socket', () => (timer = setTimeout(stall, silenceMs).unref()))
    call.on('timeout', stall)
    call.on('close', () => {
      clearTimeout(timer)
      signal?.removeEventListener('abort', abort)
    })
    call.on('error', error => {
      // The server has closed a kept connection meanwhile. Each such failure uses one up, so this ends.
      const isStale = call.reusedSocket && response === undefined && errorCode(error) === 'ECONNRESET'
      if (isStale && call.method === 'GET') resolve(exchange(url, headers, options))
      else reject(error)
    })
    call.on('response', message => {
      clearTimeout(timer)
      response = message
      resolve(message)
    })
    call.end()
  })
}

/** `openRequest` makes an invalid header or proxy a final error, since a retry cannot fix it. */
function openRequest(url: URL, headers: Record<string, string>, options: DownloadOptions): ClientRequest {
  const { method = 'GET', silenceMs: timeout } = options
  try {
    return (url.protocol === 'https:' ? requestEncrypted : requestPlain)(url, {
      ...options.connection,
      method,
      headers: method === 'GET' ? headers : { 'Content-Length': '0', ...headers },
      agent: options.agentFor?.(url) ?? false,
      timeout,
    })
  } catch (error) {
    throw new UserError(error instanceof Error ? error.message : String(error), undefined, { cause: error })
  }
}
