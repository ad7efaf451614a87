import { Agent as HttpAgent, request as httpRequest, type IncomingMessage } from 'node:http'
import { setTimeout as delay } from 'node:timers/promises'
import { UserError } from '#lib/errors.ts'
import { CERTIFICATE_HINT, certificateFault } from '#lib/tls/fault.ts'
import { Agent as HttpsAgent, request as httpsRequest } from '#lib/tls/host/https.ts'
import { DEFAULT_MIRRORS, withoutPassword } from '../mirrors.ts'
import { proxySetting, proxyUrl } from '../proxy.ts'

/** `STALL_MS_MAX` bounds how long a server may keep silent, in milliseconds, before the attempt counts as failed. */
const STALL_MS_MAX = 30_000
const REDIRECTS_MAX = 5
/** The longest wait that a server can ask for with Retry-After. */
const RETRY_AFTER_MS_MAX = 60_000
/** Connections to one server. */
export const PARALLEL_MAX = 6
/** The size limit for a file that is kept in memory. */
const BODY_BYTES_MAX = 64 * 1024 * 1024

/** `Retries` says how often a failed transfer is tried again. */
export interface Retries {
  attempts: number
  /** Wait before the second attempt; doubles each time. */
  backoffMs: number
}

const RETRIES: Retries = { attempts: 5, backoffMs: 500 }

/** The server says that there is no such file. */
export class NotFoundError extends Error {
  override readonly name = 'NotFoundError'
}

/** A failure that may pass: worth another attempt. */
export class TransientError extends Error {
  override readonly name = 'TransientError'
  /** The wait that the server asks for. */
  waitMs = 0
}

/** `TransportOptions` says how to reach servers; the defaults are for real ones. */
export interface TransportOptions {
  /** HTTP proxy, beyond what the environment says. */
  proxy?: string | undefined
  /** apt's proxy settings, which take the place of `proxy`. */
  aptProxies?: Record<string, string> | undefined
  /** `environment` says where `http_proxy`, `https_proxy` and `no_proxy` are looked up. */
  environment?: Record<string, string | undefined>
  retries?: Retries
  stallMs?: number
}

/** Fetches from HTTP and HTTPS servers, over few connections that are kept. */
export class Transport {
  readonly retries: Retries
  /** By scheme and proxy. */
  readonly #agents = new Map<string, HttpAgent>()
  readonly #environment: Record<string, string | undefined>
  readonly #aptProxies: Record<string, string>
  readonly #stallMs: number

  constructor(options: TransportOptions = {}) {
    this.retries = options.retries ?? RETRIES
    this.#stallMs = options.stallMs ?? STALL_MS_MAX
    this.#environment = options.environment ?? process.env
    this.#aptProxies = options.aptProxies ?? { 'acquire::http::proxy': options.proxy ?? '' }
  }

  close(): void {
    for (const agent of this.#agents.values()) agent.destroy()
  }

  #agentFor(url: URL): HttpAgent {
    const setting = proxySetting(url, this.#environment, this.#aptProxies)
    const proxy = setting === undefined ? undefined : proxyUrl(setting.value)
    const key = `${url.protocol} ${proxy}`
    const { no_proxy, NO_PROXY } = this.#environment
    const proxyEnv = { http_proxy: proxy, https_proxy: proxy, no_proxy, NO_PROXY }
    const Agent = url.protocol === 'https:' ? HttpsAgent : HttpAgent
    const agent = this.#agents.get(key) ?? new Agent({ keepAlive: true, maxSockets: PARALLEL_MAX, proxyEnv })
    this.#agents.set(key, agent)
    return agent
  }

  /**
   * One attempt; resolves when the headers are there. The caller reads or destroys the body.
   *
   * @param from first byte wanted; the answer's status tells whether the server heeded it (206) or not (200)
   * @throws NotFoundError, TransientError, or UserError when asking again would not help
   */
  async get(
    url: string,
    options: { from?: number; signal?: AbortSignal | undefined } = {},
  ): Promise<IncomingMessage> {
    let target = url
    for (let redirects = 0; redirects <= REDIRECTS_MAX; redirects += 1) {
      const response = await this.#request(target, options)
      const status = response.statusCode ?? 0
      if (status === 200 || status === 206 || status === 416) return response
      response.resume()
      const location = response.headers.location
      if ([301, 302, 303, 307, 308].includes(status) && location !== undefined) {
        target = URL.parse(location, target)?.href ?? ''
        if (!/^https?:/.test(target)) throw new UserError(`${url}: invalid redirect`, 'check the mirror')
        continue
      }
      if (status === 404 || status === 410) throw new NotFoundError(`${url}: not found`)
      const problem = `${url}: the server answers ${status} ${response.statusMessage ?? ''}`.trim()
      if (status >= 500 || status === 408 || status === 429)
        throw Object.assign(new TransientError(problem), { waitMs: retryAfterMs(response) })
      throw new UserError(problem, 'check the mirror')
    }
    throw new UserError(`${url}: more than ${REDIRECTS_MAX} redirects`, 'check the mirror')
  }

  /**
   * A whole file in memory.
   *
   * @throws NotFoundError; UserError when it cannot be had
   */
  async read(url: string, signal?: AbortSignal): Promise<Buffer> {
    return await this.withRetries(signal, async () => {
      const chunks: Buffer[] = []
      let size = 0
      try {
        for await (const chunk of await this.get(url, { signal })) {
          chunks.push(chunk)
          size += chunk.length
          if (size > BODY_BYTES_MAX)
            throw new UserError(`${url}: is larger than ${BODY_BYTES_MAX} bytes`, 'check the mirror')
        }
      } catch (error) {
        throw asTransient(url, error, signal)
      }
      return Buffer.concat(chunks)
    })
  }

  /** Retries until an attempt succeeds or fails with an error that is not transient. */
  async withRetries<T>(signal: AbortSignal | undefined, attempt: () => Promise<T>): Promise<T> {
    for (let tries = 1; ; tries += 1) {
      signal?.throwIfAborted()
      let waitMs = this.retries.backoffMs * 2 ** (tries - 1)
      try {
        return await attempt()
      } catch (error) {
        signal?.throwIfAborted()
        if (!(error instanceof TransientError)) throw error
        if (tries >= this.retries.attempts) {
          throw new UserError(
            `cannot fetch ${withoutPassword(error.message)} (tried ${tries} times)`,
            `check the network, or name another mirror, such as ORLOP_DEBIAN_MIRROR=${DEFAULT_MIRRORS.main} ` +
              `ORLOP_DEBIAN_SECURITY_MIRROR=${DEFAULT_MIRRORS.security}`,
            { cause: error },
          )
        }
        waitMs = Math.max(waitMs, error.waitMs)
      }
      await delay(waitMs, undefined, signal === undefined ? {} : { signal }).catch(() =>
        signal?.throwIfAborted(),
      )
    }
  }

  async #request(
    url: string,
    options: { from?: number; signal?: AbortSignal | undefined },
  ): Promise<IncomingMessage> {
    const secure = url.startsWith('https:')
    const headers: Record<string, string> = { 'user-agent': 'orlop', accept: '*/*' }
    if (options.from !== undefined && options.from > 0) headers.range = `bytes=${options.from}-`
    return await new Promise((resolve, reject) => {
      let response: IncomingMessage | undefined
      const request = (secure ? httpsRequest : httpRequest)(url, {
        headers,
        agent: this.#agentFor(new URL(url)),
        timeout: this.#stallMs,
        ...(options.signal === undefined ? {} : { signal: options.signal }),
      })
      // Stays on after the headers, so a body that stalls is cut off too.
      request.on('timeout', () => {
        const error = new Error(`the server sent nothing for ${this.#stallMs / 1000} s`)
        if (response === undefined) request.destroy(error)
        else response.destroy(error)
      })
      request.on('error', error => reject(asTransient(url, error, options.signal)))
      request.on('response', message => {
        response = message
        resolve(message)
      })
      request.end()
    })
  }
}

/** Retry-After holds seconds or a date (RFC 9110, 10.2.3). */
function retryAfterMs({ headers }: IncomingMessage): number {
  const value = headers['retry-after'] ?? ''
  const wanted = /^\d+$/.test(value) ? Number(value) * 1000 : Date.parse(value) - Date.now()
  return wanted > 0 ? Math.min(wanted, RETRY_AFTER_MS_MAX) : 0
}

/**
 * Classifies a transfer error. Aborts and errors that are already classified stay as they are; all others are
 * transient.
 */
export function asTransient(url: string, error: unknown, signal?: AbortSignal): unknown {
  if (signal?.aborted) return signal.reason
  if (error instanceof UserError || error instanceof NotFoundError || error instanceof TransientError)
    return error
  const fault = certificateFault(error)
  if (fault !== undefined) return new UserError(`${url}: ${fault}`, CERTIFICATE_HINT)
  if (!(error instanceof Error)) return error
  const inner = error instanceof AggregateError ? error.errors[0] : error
  return new TransientError(`${url}: ${inner.message || 'connection failed'}`)
}
