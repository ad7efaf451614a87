import { Agent as HttpAgent, type IncomingMessage } from 'node:http'
import { setTimeout as delay } from 'node:timers/promises'
import { UserError } from '#lib/errors.ts'
import { isTransient, retryAfterMs } from '#lib/http/download.ts'
import { describeBreak, openDownload } from '#lib/http/host/download.ts'
import { CERTIFICATE_HINT, certificateFault } from '#lib/tls/fault.ts'
import { Agent as HttpsAgent } from '#lib/tls/host/https.ts'
import { DEFAULT_MIRRORS, withoutPassword } from '../mirrors.ts'
import { proxySetting, proxyUrl } from '../proxy.ts'

/** An attempt fails when the server is silent for this long. */
const STALL_MS_MAX = 30_000
/** The longest wait that a server can ask for with Retry-After. */
const RETRY_AFTER_MS_MAX = 60_000
export const PARALLEL_MAX = 6
/** The size limit for a file that is kept in memory. */
const BODY_BYTES_MAX = 64 * 1024 * 1024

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
  waitMs = 0
}

export interface TransportOptions {
  /** HTTP proxy, beyond what the environment says. */
  proxy?: string | undefined
  /** apt's proxy settings, which take the place of `proxy`. */
  aptProxies?: Record<string, string> | undefined
  /** Holds `http_proxy`, `https_proxy` and `no_proxy`. */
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
    const { from = 0, signal } = options
    const place = withoutPassword(url)
    const download = await openDownload(url, {
      headers: { Accept: '*/*', ...(from > 0 ? { Range: `bytes=${from}-` } : {}) },
      agentFor: target => this.#agentFor(target),
      silenceMs: this.#stallMs,
      signal,
    }).catch(error => {
      if (error instanceof UserError) throw new UserError(`${place}: ${error.message}`, 'check the mirror')
      throw asTransient(url, error, signal)
    })
    const { status, response, headers } = download
    if (status === 200 || status === 206 || status === 416) return response
    download.close()
    if (status === 404 || status === 410) throw new NotFoundError(`${place}: not found`)
    const problem = `${place}: the server answers ${status} ${response.statusMessage ?? ''}`.trim()
    if (!isTransient(status)) throw new UserError(problem, 'check the mirror')
    const waitMs = Math.min(retryAfterMs(headers, Date.now()), RETRY_AFTER_MS_MAX)
    throw Object.assign(new TransientError(problem), { waitMs })
  }

  /**
   * A whole file in memory.
   *
   * @throws NotFoundError; UserError when it cannot be fetched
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
            throw new UserError(
              `${withoutPassword(url)}: is larger than ${BODY_BYTES_MAX} bytes`,
              'check the mirror',
            )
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
      await delay(waitMs, undefined, { signal }).catch(() => signal?.throwIfAborted())
    }
  }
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
  if (fault !== undefined) return new UserError(`${withoutPassword(url)}: ${fault}`, CERTIFICATE_HINT)
  if (!(error instanceof Error)) return error
  return new TransientError(`${withoutPassword(url)}: ${describeBreak(error)}`)
}
