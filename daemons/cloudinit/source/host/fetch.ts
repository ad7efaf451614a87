import { createHash } from 'node:crypto'
import { Agent } from 'node:http'
import type { LookupFunction } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { gunzip } from 'node:zlib'
import { errorCode, UserError } from '#lib/errors.ts'
import { withoutSecrets } from '#lib/http/download.ts'
import { openDownload, StallError, TooLargeError } from '#lib/http/host/download.ts'
import { CERTIFICATE_HINT, certificateFault } from '#lib/tls/fault.ts'
import type { Remote } from '../../plan/plan.ts'
import { shown } from '../shown.ts'

export interface FetchTiming {
  /** The longest silence while connecting, waiting for the response, or reading it. */
  silenceMs: number
  /** The pause after the first failure. It doubles with each further one. */
  backoffMs: number
  backoffMaxMs: number
  triesMax: number
  /** The time limit for all tries together. */
  deadlineMs: number
}

export interface FetchOptions extends Partial<Pick<Remote, 'headers' | 'compression' | 'hash'>> {
  method?: 'GET' | 'PUT'
  /** The size limit of the response, and also of its unpacked content. */
  bytesMax?: number
  signal?: AbortSignal | undefined
  timing?: Partial<FetchTiming> | undefined
  /** Authorities for https in place of those of this machine, as PEM. */
  ca?: string
  /** The name resolver; by default the system's. */
  lookup?: LookupFunction | undefined
  /** The source port, for http only. */
  localPort?: number | undefined
  /** One line for each try that failed. */
  log?: (line: string) => void
}

/** `FetchError` reports a failed fetch. `status` is set if a server answered. */
export class FetchError extends UserError {
  readonly status: number | undefined

  constructor(message: string, status?: number) {
    super(message)
    this.status = status
  }
}

/** `TransientError` reports a failed fetch that may succeed later. */
export class TransientError extends FetchError {}

/** The original's timing, plus an overall deadline. */
export const FETCH_TIMING: FetchTiming = {
  silenceMs: 10_000,
  backoffMs: 50,
  backoffMaxMs: 5000,
  triesMax: 15,
  deadlineMs: 300_000,
}
const BYTES_MAX = 16 * 1024 * 1024
const REASONS = new Map([
  ['ECONNREFUSED', 'the connection is refused'],
  ['ECONNRESET', 'the connection broke'],
  ['EHOSTUNREACH', 'the host cannot be reached'],
  ['ENETUNREACH', 'the network cannot be reached'],
  ['ENOTFOUND', 'the name is not known'],
  ['EAI_AGAIN', 'the name cannot be looked up now'],
  ['ETIMEDOUT', 'the connection takes too long'],
])

/**
 * Fetches an http or https URL. A server that fails (5xx) or cannot be reached is tried again; any other answer but
 * 2xx is final, and so are a rejected certificate and a wrong hash. Redirects are followed, but never from https to
 * http, and headers are not shown to another server. A proxy is not used.
 *
 * @throws FetchError in one line with the URL (without its password)
 */
export async function fetchUrl(url: string, options: FetchOptions = {}): Promise<Uint8Array> {
  const timing = { ...FETCH_TIMING, ...options.timing }
  const place = shownUrl(url)
  const start = parseUrl(url)
  const deadline = AbortSignal.timeout(timing.deadlineMs)
  const signal = options.signal === undefined ? deadline : AbortSignal.any([deadline, options.signal])
  let reason = ''
  for (let attempt = 1; attempt <= timing.triesMax; attempt++) {
    try {
      const bytes = await fetchOnce(start, options, timing, signal)
      return await check(bytes, options)
    } catch (error) {
      if (error instanceof TooLargeError) throw new TransientError(`${place}: ${error.message}`)
      if (options.localPort !== undefined && errorCode(error) === 'EACCES')
        throw new FetchError(`${place}: needs a source port below 1024; run this as root`)
      if (error instanceof UserError)
        throw new FetchError(
          `${place}: ${error.message}`,
          error instanceof FetchError ? error.status : undefined,
        )
      const fault = certificateFault(error)
      if (fault !== undefined) throw new FetchError(`${place}: ${fault}; ${CERTIFICATE_HINT}`)
      if (options.signal?.aborted) throw new FetchError(`${place}: cancelled`)
      if (deadline.aborted)
        throw new TransientError(
          `${place}: not fetched in ${timing.deadlineMs / 1000} s${reason && `: ${reason}`}`,
        )
      reason = error instanceof StallError ? `no answer for ${timing.silenceMs / 1000} s` : reasonOf(error)
    }
    if (attempt === timing.triesMax) break
    const waitMs = Math.min(timing.backoffMs * 2 ** (attempt - 1), timing.backoffMaxMs)
    options.log?.(`${place}: ${reason}; try ${attempt + 1} of ${timing.triesMax} in ${waitMs} ms`)
    // An abort is seen by the next try.
    await sleep(waitMs, undefined, { signal }).catch(() => undefined)
  }
  throw new TransientError(
    `${place}: ${reason}${timing.triesMax > 1 ? ` (tried ${timing.triesMax} times)` : ''}`,
  )
}

/** A URL for messages: without the password or the signed query that may be in it. */
export function shownUrl(url: string): string {
  return shown(withoutSecrets(url, { keepsPlainQuery: true }))
}

function parseUrl(url: string): URL {
  const parsed = URL.parse(url)
  if (parsed === null) throw new FetchError(`${shownUrl(url)}: is not a valid URL`)
  if (parsed.protocol === 'http:' || parsed.protocol === 'https:') return parsed
  throw new FetchError(
    `${shownUrl(url)}: ${parsed.protocol.slice(0, -1)} is not supported; use http or https`,
  )
}

/** One try with its redirects. A `UserError` is final, any other is worth another try. */
async function fetchOnce(
  url: URL,
  { method = 'GET', bytesMax = BYTES_MAX, headers = [], ca, lookup, localPort }: FetchOptions,
  { silenceMs }: FetchTiming,
  signal: AbortSignal,
): Promise<Buffer> {
  const download = await openDownload(url, {
    method,
    headers: { 'User-Agent': 'orlop-cloudinit' },
    credentials: Object.fromEntries(headers.map(({ name, value }) => [name, value])),
    followsRedirects: method === 'GET',
    connection: { ca, lookup },
    ...(localPort === undefined ? {} : { agentFor: () => new Agent({ localPort }) }),
    silenceMs,
    signal,
  })
  const { status } = download
  // The body is never decoded, because servers wrongly declare *.gz files as compressed in transit.
  if (status >= 200 && status <= 299) return await download.read(bytesMax)
  download.close()
  const problem = `the server answers ${status}`
  throw status >= 500 ? new Error(problem) : new FetchError(problem, status)
}

async function check(
  bytes: Buffer,
  { compression, hash, bytesMax = BYTES_MAX }: FetchOptions,
): Promise<Uint8Array> {
  let content: Uint8Array = bytes
  if (compression === 'gzip')
    try {
      content = await promisify(gunzip)(bytes, { maxOutputLength: bytesMax })
    } catch (error) {
      if (errorCode(error) === 'ERR_BUFFER_TOO_LARGE') throw new TooLargeError(bytesMax)
      throw new FetchError('is not valid gzip')
    }
  if (hash === undefined) return content
  const digest = createHash(hash.algorithm).update(content).digest('hex')
  if (digest === hash.digest) return content
  throw new FetchError(`has ${hash.algorithm} ${digest}, not ${hash.digest}`)
}

function reasonOf(error: unknown): string {
  const code = errorCode(error)
  return (
    REASONS.get(code ?? '') ?? (error instanceof Error && error.message !== '' ? error.message : `${code}`)
  )
}
