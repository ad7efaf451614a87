import { STATUS_CODES } from 'node:http'
import type { TlsPaths } from '../../tls/host/files.ts'
import { Renewal } from '../../tls/host/renewal.ts'
import { AuthClient } from '../auth.ts'
import { CancelledError, ClusterError, DeadlineError, WrongApiError } from '../errors.ts'
import { hideLogins } from '../login.ts'
import { MembersClient } from '../members.ts'
import type { EtcdRequest } from '../request.ts'
import { lacksKeysApi, type Reply } from '../response.ts'
import { memberFailure, Rotation } from '../rotation.ts'
import type { Transport } from '../transport.ts'
import { KeysClient } from './keys.ts'
import { HttpTransport, type TlsFiles } from './transport.ts'

export interface ClientOptions {
  /** Base URLs, such as `http://127.0.0.1:2379`; at least one. */
  endpoints: readonly string[]
  /** The certificates for https endpoints. */
  tls?: TlsFiles | undefined
  /** User and password when the cluster demands them. */
  credentials?: { username: string; password: string } | undefined
  /** Time for a member to begin its answer, except to a watch; default 2,000. */
  headerTimeoutMs?: number
  /** The timeout for connecting; default 30,000. */
  dialTimeoutMs?: number
  /** Gives [0, 1): spreads clients over the members; without it the first endpoint is asked first. */
  random?: () => number
  /** Called for each request before it is sent. */
  trace?: (endpoint: string, request: EtcdRequest) => void
  /** Replaces the default transport, which uses Node's HTTP client. */
  transport?: Transport
  /** The program's setting that chooses the API. With it, an etcd without v2 causes a `WrongApiError` that names it. */
  apiSetting?: string
}

/** Sends a request to the cluster. The signal bounds the whole of it. */
export type Perform = (request: EtcdRequest, signal?: AbortSignal) => Promise<Reply>

const HEADER_TIMEOUT_MS = 2_000
/** A bulk request gets one header timeout for each this many writes. */
const WRITES_IN_TIME = 16

/**
 * A client of the v2 API of any etcd, ours or the original. All our programs reach the cluster store through it.
 *
 * Fail-over: a request goes to the pinned endpoint; when that gives no answer, or 5xx, to the next, each once. A
 * request that may not be executed twice (delete, create, in-order create) goes to one only, and the next one is pinned
 * when it failed. Pending watches move to the newly pinned endpoint. So a write that failed may have been executed
 * unless `isUnreachable` says otherwise.
 */
export class EtcdClient {
  readonly keys: KeysClient
  readonly members: MembersClient
  readonly auth: AuthClient
  readonly #rotation: Rotation
  readonly #transport: Transport
  readonly #options: ClientOptions
  readonly #authorization: string | undefined
  /** Aborts when another endpoint is pinned. */
  #moved = new AbortController()
  #renewal: Renewal | undefined

  /** @throws NoEndpointsError for an empty list */
  constructor(options: ClientOptions) {
    const { credentials, tls, dialTimeoutMs } = options
    this.#options = options
    this.#rotation = new Rotation(options.endpoints, options.random)
    const limits = dialTimeoutMs === undefined ? {} : { dialTimeoutMs }
    this.#transport = options.transport ?? new HttpTransport({ tls, ...limits })
    this.#authorization = credentials === undefined ? undefined : basic(credentials)
    const perform: Perform = (request, signal) => this.perform(request, signal)
    this.keys = new KeysClient(perform)
    this.members = new MembersClient(perform)
    this.auth = new AuthClient(perform)
  }

  /** Base URLs as they are asked. */
  get endpoints(): readonly string[] {
    return this.#rotation.endpoints
  }

  /**
   * Learns the endpoints from the members, so that the client outlives the ones it was given.
   *
   * @param options.keepsServing the endpoint that has answered stays, and is asked first, also when no member publishes
   *   it: what members publish may not be reached from here, as from outside of a private network
   * @throws NoEndpointsError when no member publishes one
   */
  async sync(signal?: AbortSignal, options: { keepsServing?: boolean } = {}): Promise<void> {
    const members = await this.members.list(signal)
    const published = members.flatMap(member => member.clientURLs)
    const [serving] = this.#rotation.turn()
    const isLost = options.keepsServing === true && published.length > 0 && !published.includes(serving!)
    this.#rotation.replace(isLost ? [...published, serving!] : published)
  }

  /**
   * Sends a request as the rules of fail-over say.
   *
   * @throws ClusterError when no endpoint served it; EndpointError for a one-shot request
   * @throws DeadlineError, CancelledError as the signal says
   */
  async perform(request: EtcdRequest, signal: AbortSignal = new AbortController().signal): Promise<Reply> {
    const errors: Error[] = []
    const moved = this.#moved.signal
    const either = request.wait ? AbortSignal.any([signal, moved]) : signal
    for (const endpoint of this.#rotation.turn()) {
      const outcome = await this.#ask(endpoint, request, either)
      if (!(outcome instanceof Error)) {
        this.#checkApi(endpoint, request, outcome)
        this.#served(endpoint, request)
        return outcome
      }
      if (request.wait && moved.aborted && !signal.aborted) return await this.perform(request, signal)
      if (signal.aborted) throw isTimeout(signal) ? new DeadlineError() : new CancelledError()
      if (request.oneShot) {
        this.#rotation.failed(endpoint)
        this.#move()
        throw outcome
      }
      errors.push(outcome)
    }
    throw new ClusterError(errors)
  }

  #checkApi(endpoint: string, request: EtcdRequest, reply: Reply): void {
    const { apiSetting } = this.#options
    if (apiSetting === undefined || !lacksKeysApi(request, reply)) return
    // Another member may still have v2.
    this.#rotation.failed(endpoint)
    throw new WrongApiError(
      `etcd at ${hideLogins(endpoint)} does not serve the v2 API; set ${apiSetting} to 3`,
    )
  }

  #served(endpoint: string, { wait }: EtcdRequest): void {
    const [before] = this.#rotation.turn()
    this.#rotation.served(endpoint)
    if (!wait && endpoint !== before) this.#move()
  }

  /** Moves watches to the newly pinned endpoint, because a partitioned member would stay silent for ever. */
  #move(): void {
    if (this.endpoints.length < 2) return
    this.#moved.abort()
    this.#moved = new AbortController()
  }

  /**
   * Asks one endpoint, which need not be one of the client's, such as a member's `/health`.
   *
   * @throws EndpointError when no answer came
   */
  async performAt(endpoint: string, request: EtcdRequest, signal: AbortSignal): Promise<Reply> {
    const authorization = this.#authorization
    return await this.#transport.send(endpoint, request, { signal, headerTimeoutMs: 0, authorization })
  }

  /**
   * Takes new certificates from the files that `tls` was read from, until `close`. A daemon needs that, because it
   * outlives its certificates. It needs an `HttpTransport`, which is the default.
   *
   * @param onChange receives the new certificates too
   */
  followTlsFiles(paths: TlsPaths, log: (line: string) => void, onChange?: (tls: TlsFiles) => void): void {
    const transport = this.#transport
    if (!(transport instanceof HttpTransport)) return
    this.#renewal?.close()
    this.#renewal = new Renewal({
      paths,
      current: this.#options.tls ?? {},
      changed: ({ ca, cert, key }) => {
        const tls = { ca: ca?.toString(), cert: cert?.toString(), key: key?.toString() }
        transport.setTls(tls)
        onChange?.(tls)
      },
      log,
    })
  }

  /** Ends idle connections. */
  close(): void {
    this.#renewal?.close()
    this.#transport.close()
  }

  async #ask(endpoint: string, request: EtcdRequest, signal: AbortSignal): Promise<Reply | Error> {
    this.#options.trace?.(endpoint, request)
    const share = Math.ceil((request.writes ?? 1) / WRITES_IN_TIME)
    const headerTimeoutMs = request.wait ? 0 : (this.#options.headerTimeoutMs ?? HEADER_TIMEOUT_MS) * share
    const authorization = this.#authorization
    try {
      const reply = await this.#transport.send(endpoint, request, { signal, headerTimeoutMs, authorization })
      const reason = STATUS_CODES[reply.status] ?? ''
      return memberFailure(endpoint, reply.status, reason, reply.body) ?? reply
    } catch (error) {
      return error instanceof Error ? error : new Error(String(error))
    }
  }
}

function basic({ username, password }: { username: string; password: string }): string {
  return `Basic ${Buffer.from(`${username}:${password}`).toString('base64')}`
}

function isTimeout(signal: AbortSignal): boolean {
  return signal.reason instanceof Error && signal.reason.name === 'TimeoutError'
}
