import { randomInt } from 'node:crypto'
import { request } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { UserError } from '#lib/errors.ts'
import { describeBreak } from '#lib/http/host/download.ts'
import type { Warn } from '../../metadata/json.ts'
import type { Card } from '../cards.ts'
import type { Endpoint, Lookup, Message, Question } from '../clouds/cloud.ts'
import { FetchError, type FetchOptions, type FetchTiming, fetchUrl, TransientError } from './fetch.ts'
import { METADATA_BYTES_MAX, USER_DATA_BYTES_MAX } from './files.ts'
import { type LeaseOptions, waitForLease } from './lease.ts'

export interface ServiceOptions
  extends LeaseOptions,
    Pick<FetchOptions, 'timing' | 'signal' | 'lookup' | 'log' | 'ca'> {
  /** Tests replace the address of a service with that of a mock. */
  reach?: ((base: string) => string) | undefined
  cards?: readonly Card[]
}

/** The bounds of one lookup with all its requests. Azure asks its clients to retry for 70 seconds. */
export const SERVICE_TIMING: FetchTiming = {
  silenceMs: 10_000,
  backoffMs: 250,
  backoffMaxMs: 5000,
  triesMax: 45,
  deadlineMs: 200_000,
}
/** An answer that trickles is given up after this many times `silenceMs`. */
const ANSWER_SILENCES_MAX = 3
const UNAUTHORIZED = 401
const NOT_FOUND = 404
/** An expired token, a timeout, Azure's host in an update, and a rate limit. */
const TEMPORARY = [UNAUTHORIZED, 408, 410, 429]
/** Each request takes one by chance, so that a port in use costs only a retry. */
const PRIVILEGED_PORTS = [600, 1024] as const

/** `Service` runs lookups against a metadata service, and repeats them while it fails or gives nonsense. */
export class Service {
  readonly #endpoint: Endpoint
  readonly #options: ServiceOptions
  readonly #timing: FetchTiming
  /** A retry goes on where the last try failed, or it might never get past a rate limit. */
  readonly #answers = new Map<string, Uint8Array>()
  #turn = 0
  #token: string | undefined
  #endMs = 0

  constructor(endpoint: Endpoint, options: ServiceOptions) {
    this.#endpoint = endpoint
    this.#options = options
    this.#timing = { ...SERVICE_TIMING, ...options.timing }
  }

  /**
   * @param warn takes the warnings of the try that succeeds
   * @throws UserError with the last failure
   */
  async run<Result>(lookup: Lookup<Result>, warn?: Warn, triesMax = this.#timing.triesMax): Promise<Result> {
    const { signal, log, cards = [] } = this.#options
    const { backoffMs, backoffMaxMs, deadlineMs } = this.#timing
    this.#endMs = performance.now() + deadlineMs
    for (let tries = 1; ; tries++) {
      const warnings = new Set<string>()
      try {
        const ask = (question: Question) => this.#ask(question)
        const leaseOf = (mac: string) => waitForLease(mac, this.#options)
        const result = await lookup({
          ask,
          leaseOf,
          warn: line => warnings.add(line),
          cards,
          nowMs: Date.now(),
        })
        for (const line of warnings) warn?.(line)
        return result
      } catch (error) {
        if (!(error instanceof UserError) || isFinal(error)) throw error
        if (!(error instanceof FetchError)) this.#answers.clear()
        else if (error.status === undefined) this.#turn++
        const waitMs = Math.min(backoffMs * 2 ** (tries - 1), backoffMaxMs)
        if (tries >= triesMax || performance.now() + waitMs >= this.#endMs)
          throw new UserError(tries === 1 ? error.message : `${error.message} (tried ${tries} times)`)
        if (tries === 1) log?.(`${error.message}; retrying for up to ${deadlineMs / 1000} s`)
        // An abort is seen by the next try.
        await sleep(waitMs, undefined, { signal }).catch(() => undefined)
      }
    }
  }

  /** Sends a message. It is composed again for each try, since the answers that it repeats may have expired. */
  async send(compose: Lookup<Message>): Promise<void> {
    await this.run(async session => {
      const { method, path, type, body } = await compose(session)
      this.#answers.clear()
      const url = this.#url(path)
      const headers = { ...this.#endpoint.headers, 'Content-Type': type }
      const status = await new Promise<number>((resolve, reject) => {
        const signal = AbortSignal.timeout(this.#timing.silenceMs)
        const call = request(url, { method, headers, signal, agent: false }, response => {
          resolve(response.statusCode ?? 0)
          response.destroy()
        })
        call.on('error', error =>
          reject(new TransientError(`${url}: ${signal.aborted ? 'no answer' : describeBreak(error)}`)),
        )
        call.end(body)
      })
      if (status >= 300) throw new TransientError(`${url}: the server answers ${status}`, status)
    })
  }

  async #ask(question: Question): Promise<Uint8Array> {
    const answer = this.#answers.get(question.path) ?? (await this.#get(question))
    this.#answers.set(question.path, answer)
    return answer
  }

  async #get(question: Question, needsToken = this.#endpoint.token?.isRequired): Promise<Uint8Array> {
    const { token } = this.#endpoint
    const isLenient = question.isLenient ?? this.#endpoint.isLenient
    const headers = { ...this.#endpoint.headers, ...question.headers }
    if (token !== undefined && needsToken) this.#token ??= await this.#authorize(token)
    if (token !== undefined && this.#token !== undefined) headers[token.header] = this.#token
    try {
      return await this.#fetch({ ...question, headers })
    } catch (error) {
      if (!(error instanceof FetchError) || error.status === undefined) throw error
      if (question.isOptional && (error.status === NOT_FOUND || (isLenient && isFinal(error))))
        return new Uint8Array()
      if (error.status !== UNAUTHORIZED || token === undefined) throw error
      this.#token = undefined
      if (needsToken) throw error
      return await this.#get(question, true)
    }
  }

  async #authorize(question: Question): Promise<string> {
    const token = new TextDecoder().decode(await this.#fetch(question, 'PUT')).trim()
    if (!/^[\x21-\x7e]+$/.test(token)) throw new UserError(`${question.path}: is not a valid token`)
    return token
  }

  #fetch({ path, headers = {}, isLarge, isPrivileged }: Question, method: 'GET' | 'PUT' = 'GET') {
    const { silenceMs } = this.#timing
    const leftMs = Math.max(1, Math.ceil(this.#endMs - performance.now()))
    return fetchUrl(this.#url(path), {
      ...this.#options,
      method,
      headers: Object.entries(headers).map(([name, value]) => ({ name, value })),
      bytesMax: isLarge ? USER_DATA_BYTES_MAX : METADATA_BYTES_MAX,
      localPort: isPrivileged ? randomInt(...PRIVILEGED_PORTS) : undefined,
      timing: { silenceMs, triesMax: 1, deadlineMs: Math.min(leftMs, ANSWER_SILENCES_MAX * silenceMs) },
    })
  }

  #url(path: string): string {
    const { bases } = this.#endpoint
    const base = bases[this.#turn % bases.length]!
    return `${this.#options.reach?.(base) ?? base}${path}`
  }
}

function isFinal(error: UserError): boolean {
  if (!(error instanceof FetchError) || error instanceof TransientError) return false
  return ![NOT_FOUND, ...TEMPORARY].includes(error.status ?? 0)
}
