import { setTimeout as pause } from 'node:timers/promises'
import { collectGarbage } from '#lib/host/collect.ts'
import { ClientAgent, ClientError, type ClientResponse, request } from '#lib/http/host/client.ts'
import { UpdateError } from '../../release/failure.ts'
import type { ByteRange, Source } from '../source.ts'
import type { Settings } from '../update-conf.ts'

const REDIRECTS_MAX = 5
/** Failures in a row before the next mirror is asked. */
const FAILURES_OF_MIRROR_MAX = 5
/** The update is abandoned after this many failures without progress. The next check resumes it. */
const FAILURES_MAX = 20
const PAUSE_MS_MAX = 60_000
/** A connection that is silent for this long counts as dead. */
const SILENCE_MS_MAX = 60_000
/** A response slower than this would practically never finish. */
const BYTES_A_SECOND_MIN = 1024
/** Garbage is collected each time this many bytes have been fetched, to free earlier buffers. */
const COLLECT_BYTES = 8 * 1024 * 1024
const STATUS_TO_TRY_AGAIN = new Set([408, 425, 429, 500, 502, 503, 504])

/** `Pause` waits for a given time. Tests supply their own to control the clock. */
export type Pause = (ms: number) => Promise<unknown>

/** `Answer` holds a server's response and the URL that it came from. */
interface Answer extends ClientResponse {
  url: string
}

/** `WebSource` reads releases from the configured mirrors. All requests share one proxy, login and rate limit. */
export class WebSource implements Source {
  readonly #settings: Settings
  readonly #agent: ClientAgent
  readonly #signal: AbortSignal
  readonly #pause: Pause
  /** `#tags` holds the ETag of each file read in ranges, so that all ranges come from the same file version. */
  readonly #tags = new Map<string, string>()
  #mirror = 0
  #failures = 0
  /** The rate limit allows the next request at this time. */
  #freeAt = 0
  fetched = 0

  constructor(settings: Settings, signal: AbortSignal, wait: Pause = ms => pause(ms, undefined, { signal })) {
    this.#settings = settings
    this.#signal = signal
    this.#pause = wait
    this.#agent = new ClientAgent({ proxyEnvironment: process.env })
  }

  get name(): string {
    return this.#settings.mirrors[this.#mirror]!
  }

  close(): void {
    this.#agent.close()
  }

  async read(path: string, bytesMax: number): Promise<Buffer | undefined> {
    return await this.#insist(async () => {
      const answer = await this.#ask(path, {}, bytesMax)
      if (answer.status === 404 || answer.status === 410) return undefined
      if (answer.status !== 200) throw statusError(answer)
      return answer.body
    })
  }

  async range(path: string, { offset, length }: ByteRange): Promise<Buffer> {
    return await this.#insist(async () => {
      const key = `${this.name} ${path}`
      const tag = this.#tags.get(key)
      const range = `bytes=${offset}-${offset + length - 1}`
      const headers: Record<string, string> = { Range: range, 'Accept-Encoding': 'identity' }
      if (tag !== undefined) headers['If-Range'] = tag
      const answer = await this.#ask(path, headers, length)
      const found = answer.headers['content-range'] ?? ''
      const size = Number(/\/(\d+)$/.exec(found)?.[1] ?? Number.POSITIVE_INFINITY)
      if (answer.status === 416 || (answer.status === 206 && size < offset + length)) {
        this.#tags.delete(key)
        throw new UpdateError(
          'transfer',
          `${answer.url} ends before byte ${offset + length}`,
          'the mirror has a part of it only: copy it there again',
        )
      }
      if (answer.status === 200 && tag !== undefined) {
        this.#tags.delete(key)
        throw new UpdateError(
          'transfer',
          `${answer.url} was replaced while it was being read`,
          'the next check begins anew',
        )
      }
      if (answer.status === 200) throw noRanges(answer.url)
      if (answer.status !== 206) throw statusError(answer)
      if (!found.startsWith(`bytes ${offset}-${offset + length - 1}/`) || answer.body.length !== length)
        throw new Mistake(`${answer.url} was asked for ${range} and answers with '${found}'`)
      const own = answer.headers.etag
      if (own?.startsWith('"')) this.#tags.set(key, own)
      return answer.body
    })
  }

  /** `#insist` retries, on other mirrors too, until it gets an answer or fails too often without progress. */
  async #insist<T>(ask: () => Promise<T>): Promise<T> {
    for (let own = 1; ; own++) {
      try {
        const answer = await ask()
        this.#failures = 0
        return answer
      } catch (error) {
        if (!(error instanceof Mistake || error instanceof ClientError)) throw error
        if (this.#signal.aborted || (error instanceof ClientError && error.kind === 'untrusted'))
          throw new UpdateError('transfer', `${this.name}: ${error.message}`)
        this.#failures++
        if (this.#failures >= FAILURES_MAX)
          throw new UpdateError(
            'transfer',
            `${this.name}: ${error.message}`,
            `given up after ${FAILURES_MAX} attempts; the next check goes on from here`,
          )
        const { length } = this.#settings.mirrors
        if (own % FAILURES_OF_MIRROR_MAX === 0) this.#mirror = (this.#mirror + 1) % length
        const wait = Math.min(PAUSE_MS_MAX, 1000 * 2 ** Math.min(own - 1, 6))
        await this.#pause(wait * (0.75 + Math.random() / 2))
      }
    }
  }

  async #ask(path: string, headers: Record<string, string>, bytesMax: number): Promise<Answer> {
    await this.#keepRate()
    const { login } = this.#settings
    let url = new URL(`${this.name}/${path}`)
    const home = url.origin
    for (let redirects = 0; redirects <= REDIRECTS_MAX; redirects++) {
      // The password goes only to the configured server, never to another origin that it redirects to.
      const authorization =
        login === undefined || url.origin !== home
          ? {}
          : { Authorization: `Basic ${Buffer.from(`${login.user}:${login.password}`).toString('base64')}` }
      const answer = await request({
        url,
        headers: { ...headers, ...authorization },
        agent: this.#agent,
        signal: this.#signal,
        bodyBytesMax: Math.max(bytesMax, 64 * 1024),
        silenceMs: SILENCE_MS_MAX,
        timeoutMs: SILENCE_MS_MAX + (bytesMax / BYTES_A_SECOND_MIN) * 1000,
      }).catch(error => {
        if (!(error instanceof ClientError) || error.kind !== 'too large') throw error
        if (headers.Range !== undefined) throw noRanges(url.href)
        throw new UpdateError(
          'transfer',
          `${url.href} has more than ${bytesMax} bytes`,
          'is it the right server?',
        )
      })
      this.#count(answer.body.length)
      if (![301, 302, 303, 307, 308].includes(answer.status)) return { ...answer, url: url.href }
      url = followed(url, answer.headers.location)
    }
    throw new UpdateError('transfer', `${url.href}: more than ${REDIRECTS_MAX} redirects`)
  }

  async #keepRate(): Promise<void> {
    const wait = this.#freeAt - performance.now()
    if (this.#settings.rate > 0 && wait > 0) await this.#pause(wait)
  }

  #count(bytes: number): void {
    if (Math.floor((this.fetched + bytes) / COLLECT_BYTES) > Math.floor(this.fetched / COLLECT_BYTES))
      collectGarbage()
    this.fetched += bytes
    const { rate } = this.#settings
    if (rate > 0) this.#freeAt = Math.max(this.#freeAt, performance.now()) + (bytes / rate) * 1000
  }
}

/** `Mistake` marks a transient failure, which a retry may fix. */
class Mistake extends Error {}

function statusError({ status, url }: Answer): Error {
  if (STATUS_TO_TRY_AGAIN.has(status)) return new Mistake(`${url} answers with ${status}`)
  const hint = status === 401 || status === 403 ? 'see DOWNLOAD_USER and DOWNLOAD_PASSWORD' : undefined
  return new UpdateError('transfer', `${url} answers with ${status}`, hint)
}

function noRanges(url: string): UpdateError {
  return new UpdateError(
    'noRanges',
    `${url}: the server does not give parts of files`,
    'serve releases by one that knows ranges, such as nginx, Caddy or Apache',
  )
}

/** `followed` returns a redirect's target. It rejects other schemes, such as file:, and HTTPS-to-HTTP downgrades. */
function followed(from: URL, location: string | undefined): URL {
  const to = location === undefined ? null : URL.parse(location, from.href)
  if (
    to === null ||
    !/^https?:$/.test(to.protocol) ||
    (from.protocol === 'https:' && to.protocol === 'http:')
  )
    throw new UpdateError('transfer', `${from.href} redirects to '${location ?? ''}', which is not followed`)
  return to
}
