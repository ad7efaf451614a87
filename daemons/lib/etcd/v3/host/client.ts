import { setMaxListeners } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import {
  create,
  type DescMessage,
  type DescMethod,
  fromBinary,
  type MessageInitShape,
  type MessageShape,
  toBinary,
} from '@bufbuild/protobuf'
import { CODE, Status } from '../../../grpc/status.ts'
import { Rotation } from '../../rotation.ts'
import type { TlsFiles } from '../../transport.ts'
import { ERRORS } from '../errors.ts'
import {
  abortError,
  CallError,
  isError,
  isFromLearner,
  isRepeatable,
  isStaleToken,
  isUnavailable,
  mayRepeat,
} from '../failure.ts'
import { Auth } from '../generated/auth_pb.js'
import { parseTarget } from '../target.ts'
import { abortable, Channel, type ChannelOptions } from './channel.ts'
import type { Exchange } from './exchange.ts'

export interface V3ClientOptions extends ChannelOptions {
  /** `HOST:PORT`, or URLs of `http`, `https`, `unix` or `unixs`; at least one. */
  endpoints: readonly string[]
  credentials?: { username: string; password: string } | undefined
  /** The default of `CallOptions.timeoutMs`; 5,000 when absent. */
  timeoutMs?: number | undefined
  /** Asks each endpoint once. Otherwise a call goes round them until its time is over. */
  failsFast?: boolean | undefined
  /** Gives [0, 1): spreads clients over the members; without it the first endpoint is asked first. */
  random?: () => number
  /** Called before each attempt. */
  trace?: ((endpoint: string, path: string) => void) | undefined
}

export interface CallOptions {
  signal?: AbortSignal | undefined
  /** The time for a call with all its attempts, or for a stream to be opened; 0 means no limit. */
  timeoutMs?: number | undefined
  /** A member without a leader refuses the call, and ends the stream, so that the client moves on. */
  requiresLeader?: boolean | undefined
  /** The request may be executed twice. Known of reads; say it of a transaction that is safe to repeat. */
  isRepeatable?: boolean | undefined
}

/** A generated method, such as `KV.method.range`. */
export type Method<I extends DescMessage, O extends DescMessage> = Named & {
  input: I
  output: O
}

/** A `Stream` is a call with many messages. Leaving a loop over it cancels it. Reading throws `CallError`. */
export interface Stream<I extends DescMessage, O extends DescMessage> extends AsyncIterable<MessageShape<O>> {
  send(request: MessageInitShape<I>): void
  /** `end` says that no more requests follow. */
  end(): void
  /** `next` returns the next answer, or undefined at the end. */
  next(): Promise<MessageShape<O> | undefined>
  cancel(): void
}

const TIMEOUT_MS = 5_000
const PAUSE_MS_MIN = 25
const PAUSE_MS_MAX = 1_000
/** A new token can be stale at once, while users are being changed. */
const LOGINS_MAX = 3
/** `grpc-timeout` has eight digits. */
const TIMEOUT_HEADER_MAX = 99_999_999

/** Node's timers fire at once beyond this. */
const TIMER_MS_MAX = 2 ** 31 - 1

type Named = Pick<DescMethod, 'name' | 'parent'>
/** One try of a call. `deadline` is by `performance.now()`. */
type Attempt<T> = (channel: Channel, token: string, signal: AbortSignal, deadline: number) => Promise<T>

/**
 * A client of the v3 API of any etcd.
 *
 * Calls go to one endpoint until it fails, then to the next. A read is repeated whenever a member is unavailable. A
 * write is repeated only if it was certainly not proposed, so a write that fails with UNAVAILABLE or
 * DEADLINE_EXCEEDED may have been executed.
 */
export class V3Client {
  readonly #options: V3ClientOptions
  readonly #rotation: Rotation
  readonly #channels: ReadonlyMap<string, Channel>
  readonly #closing = new AbortController()
  /** Empty while the cluster demands none. */
  #token: Promise<string> | undefined

  /** @throws Error for an invalid endpoint, NoEndpointsError for none */
  constructor(options: V3ClientOptions) {
    this.#options = options
    this.#rotation = new Rotation(options.endpoints, options.random)
    const targets = options.endpoints.map(endpoint => parseTarget(endpoint, options.tls !== undefined))
    this.#channels = new Map(targets.map(target => [target.endpoint, new Channel(target, options)]))
    setMaxListeners(0, this.#closing.signal)
  }

  /** `closed` aborts at `close`. */
  get closed(): AbortSignal {
    return this.#closing.signal
  }

  /**
   * `call` sends one request and returns its one answer.
   *
   * @throws CallError
   */
  call<I extends DescMessage, O extends DescMessage>(
    method: Method<I, O>,
    request: MessageInitShape<I>,
    options: CallOptions = {},
  ): Promise<MessageShape<O>> {
    const bytes = toBinary(method.input, create(method.input, request))
    return this.#perform(method, options, async (channel, token, signal, deadline) => {
      const exchange = await channel.open(pathOf(method), metadataOf(token, options, deadline), signal)
      exchange.end(bytes)
      const answer = await exchange.next()
      const isOne = answer !== undefined && (await exchange.next()) === undefined
      if (isOne) return decode(method.output, answer)
      exchange.cancel()
      throw new CallError(new Status(CODE.internal, `${method.name} did not get exactly one answer`))
    })
  }

  /**
   * `stream` opens a stream at the first endpoint that can be reached. A stream that breaks is not opened again, but
   * the next one goes to another endpoint, or gets a new token.
   *
   * @throws CallError
   */
  stream<I extends DescMessage, O extends DescMessage>(
    method: Method<I, O>,
    options: CallOptions = {},
  ): Promise<Stream<I, O>> {
    return this.#perform(method, options, async (channel, token, opening) => {
      await channel.ready(opening)
      const signal = AbortSignal.any([this.closed, ...(options.signal ? [options.signal] : [])])
      const exchange = await channel.open(pathOf(method), metadataOf(token, options, Infinity), signal)
      return streamOf(method, exchange, error => {
        if (isUnavailable(error)) this.#leave(channel)
        else this.dropsToken(error)
      })
    })
  }

  /** `dropsToken` forgets the token if `error` blames it, and tells whether a new one may help. */
  dropsToken(error: unknown): boolean {
    if (this.#options.credentials === undefined || !isStaleToken(error)) return false
    this.#token = undefined
    return true
  }

  /**
   * `login` checks the password now, which is otherwise left to the first call.
   *
   * @throws CallError
   */
  async login(): Promise<void> {
    await this.#currentToken()
  }

  /** `setTls` replaces certificates. Calls under way go on, and later ones use new connections. */
  setTls(tls: TlsFiles): void {
    for (const channel of this.#channels.values()) channel.setTls(tls)
  }

  /** `close` cancels all calls and ends the connections. */
  close(): void {
    this.#closing.abort()
    for (const channel of this.#channels.values()) channel.close()
  }

  /** `#perform` bounds a call by its time, its signal and `close`. */
  async #perform<T>(method: Named, options: CallOptions, attempt: Attempt<T>): Promise<T> {
    const timeoutMs = options.timeoutMs ?? this.#options.timeoutMs ?? TIMEOUT_MS
    const bound = new AbortController()
    const expire = (): void => bound.abort(new DOMException('the time is over', 'TimeoutError'))
    const timer = timeoutMs > 0 ? setTimeout(expire, Math.min(timeoutMs, TIMER_MS_MAX)) : undefined
    const sources = options.signal === undefined ? [this.closed] : [this.closed, options.signal]
    const follow = (): void => bound.abort(sources.find(source => source.aborted)?.reason)
    for (const source of sources) source.addEventListener('abort', follow)
    if (sources.some(source => source.aborted)) follow()
    const deadline = timeoutMs > 0 ? performance.now() + timeoutMs : Infinity
    const repeats = options.isRepeatable ?? isRepeatable(method.name)
    try {
      return await this.#retry(method, repeats, bound.signal, (channel, token) =>
        attempt(channel, token, bound.signal, deadline),
      )
    } finally {
      clearTimeout(timer)
      for (const source of sources) source.removeEventListener('abort', follow)
    }
  }

  async #retry<T>(
    method: Named,
    repeats: boolean,
    signal: AbortSignal,
    attempt: (channel: Channel, token: string) => Promise<T>,
  ): Promise<T> {
    const isAnonymous = this.#options.credentials === undefined || method === Auth.method.authenticate
    let last: CallError | undefined
    for (let failures = 0, logins = 1; !signal.aborted;) {
      const login = isAnonymous ? undefined : this.#currentToken()
      const token = login === undefined ? '' : await abortable(login, signal)
      const endpoint = this.#rotation.turn()[0]!
      const channel = this.#channels.get(endpoint)!
      this.#options.trace?.(endpoint, pathOf(method))
      try {
        return await attempt(channel, token)
      } catch (error) {
        if (!(error instanceof CallError)) throw error
        if (error.code === CODE.deadlineExceeded || isUnavailable(error)) this.#leave(channel)
        if (signal.aborted) break
        // The server counts the same time, and may be the first to say that it is over.
        if (error.code === CODE.deadlineExceeded)
          throw new CallError(ERRORS.deadlineExceeded, 'sent', { cause: last })
        if (login !== undefined && isStaleToken(error)) {
          // Another call may have logged in again already.
          if (this.#token === login) this.#token = undefined
          if (logins++ < LOGINS_MAX) continue
        }
        if (!mayRepeat(error, repeats)) throw error
        last = error
        const rounds = ++failures / this.#channels.size
        if (!Number.isInteger(rounds)) continue
        if (this.#options.failsFast || isFromLearner(error)) throw error
        await pauseAfter(rounds, signal)
      }
    }
    throw abortError(signal, last)
  }

  /** `#leave` moves on from an endpoint, unless another call has done so already. */
  #leave(channel: Channel): void {
    const pinned = this.#rotation.turn()[0]!
    if (this.#channels.get(pinned) === channel) this.#rotation.failed(pinned)
  }

  /** Calls share one login, since checking a password takes the server long. */
  #currentToken(): Promise<string> {
    const { credentials } = this.#options
    if (credentials === undefined) return Promise.resolve('')
    const { username: name, password } = credentials
    this.#token ??= this.call(Auth.method.authenticate, { name, password }).then(
      ({ token }) => token,
      error => {
        if (isError(error, ERRORS.authNotEnabled)) return ''
        this.#token = undefined
        throw error
      },
    )
    return this.#token
  }
}

/** `pauseAfter` waits longer after each failure, up to a second. An abort ends it early, without an error. */
export async function pauseAfter(failures: number, signal: AbortSignal, leftMs = Infinity): Promise<void> {
  const ms = Math.min(PAUSE_MS_MIN * 2 ** (failures - 1), PAUSE_MS_MAX, Math.max(0, leftMs))
  await sleep(ms * (1 - Math.random() / 4), undefined, { signal }).catch(() => undefined)
}

function pathOf({ parent, name }: Named): string {
  return `/${parent.typeName}/${name}`
}

function metadataOf(
  token: string,
  { requiresLeader }: CallOptions,
  deadline: number,
): Record<string, string> {
  const metadata: Record<string, string> = { 'client-api-version': '3.5' }
  const leftMs = Math.max(1, Math.ceil(deadline - performance.now()))
  if (leftMs <= TIMEOUT_HEADER_MAX) metadata['grpc-timeout'] = `${leftMs}m`
  if (token !== '') metadata.token = token
  if (requiresLeader) metadata.hasleader = 'true'
  return metadata
}

function decode<O extends DescMessage>(schema: O, bytes: Uint8Array): MessageShape<O> {
  try {
    return fromBinary(schema, bytes)
  } catch (cause) {
    throw new CallError(new Status(CODE.internal, `grpc: the answer is not a valid ${schema.name}`), 'sent', {
      cause,
    })
  }
}

function streamOf<I extends DescMessage, O extends DescMessage>(
  { input, output }: Method<I, O>,
  exchange: Exchange,
  onFailure: (error: unknown) => void,
): Stream<I, O> {
  const next = async (): Promise<MessageShape<O> | undefined> => {
    try {
      const bytes = await exchange.next()
      return bytes && decode(output, bytes)
    } catch (error) {
      exchange.cancel()
      onFailure(error)
      throw error
    }
  }
  return {
    send: request => exchange.send(toBinary(input, create(input, request))),
    end: () => exchange.end(),
    cancel: () => exchange.cancel(),
    next,
    async *[Symbol.asyncIterator]() {
      try {
        for (let answer = await next(); answer !== undefined; answer = await next()) yield answer
      } finally {
        exchange.cancel()
      }
    },
  }
}
