import { setMaxListeners } from 'node:events'
import type { DescMessage, MessageInitShape, MessageShape } from '@bufbuild/protobuf'
import { CancelledError, DeadlineError } from '../../../errors.ts'
import { hideLogins } from '../../../login.ts'
import { Rotation } from '../../../rotation.ts'
import type { TlsFiles } from '../../../transport.ts'
import { CallError } from '../../failure.ts'
import {
  type CallOptions,
  type Method,
  pauseAfter,
  V3Client,
  type V3ClientOptions,
} from '../../host/client.ts'
import { clusterError, endpointError, isElection, isInDoubt, isRefusal, RefusedCall } from '../failures.ts'

export interface CallerOptions
  extends Pick<V3ClientOptions, 'endpoints' | 'tls' | 'credentials' | 'dialTimeoutMs' | 'random'> {
  apiSetting: string
  /** The time for one member to answer; default 2,000, and 0 means no limit. */
  headerTimeoutMs?: number | undefined
  socketOf?: ((url: URL) => string | undefined) | undefined
  trace?: ((line: string) => void) | undefined
}

export interface Manner {
  signal: AbortSignal | undefined
  /** A second execution would fail because of the first, so the call is not repeated once it is in doubt. */
  isOneShot?: boolean
  /** A member without a leader may answer. */
  isLocal?: boolean
  /** A large call gets this many timeouts. */
  share?: number
  /** Called when an attempt has failed that may have been executed, or may still be. */
  onDoubt?: (() => void) | undefined
}

const HEADER_TIMEOUT_MS = 2_000
const DIAL_TIMEOUT_MS = 5_000
/** A call waits so long for members to elect a leader, as it would wait inside a member with v2. */
const ELECTION_MS = 2_000

/**
 * A `Caller` makes v3 calls with the fail-over and the errors of `EtcdClient`: it asks the pinned endpoint, then each
 * other one, and gives each its own time, so that a member that hangs cannot use up the time of the call.
 */
export class Caller {
  readonly #options: CallerOptions
  readonly #rotation: Rotation
  readonly #clients = new Map<string, V3Client>()
  #moved = newController()

  /** @throws Error for an invalid endpoint, NoEndpointsError for none */
  constructor(options: CallerOptions) {
    this.#options = options
    this.#rotation = new Rotation(options.endpoints, options.random)
    for (const endpoint of options.endpoints) this.#clients.set(endpoint, clientOf(endpoint, options))
  }

  /** `moved` aborts when another endpoint is pinned. Watches then follow, since their member may hang. */
  get moved(): AbortSignal {
    return this.#moved.signal
  }

  /** `call` sends one request. @throws like `perform` */
  call<I extends DescMessage, O extends DescMessage>(
    method: Method<I, O>,
    request: MessageInitShape<I>,
    manner: Manner,
  ): Promise<MessageShape<O>> {
    return this.perform((client, options) => client.call(method, request, options), manner)
  }

  /**
   * `perform` runs `attempt` with the client of one endpoint after another, until one serves.
   *
   * @throws RefusedCall, WrongApiError, ClusterError; EndpointError for a one-shot call in doubt
   * @throws DeadlineError, CancelledError as the signal says
   */
  async perform<T>(
    attempt: (client: V3Client, options: CallOptions) => Promise<T>,
    manner: Manner,
  ): Promise<T> {
    const { signal, isOneShot = false, isLocal = false, share = 1 } = manner
    const timeoutMs = (this.#options.headerTimeoutMs ?? HEADER_TIMEOUT_MS) * share
    const options = { signal, timeoutMs, requiresLeader: !isLocal, isRepeatable: false }
    const failures = new Map<string, CallError>()
    const patientUntil = performance.now() + ELECTION_MS
    for (let round = 1, turn = this.#rotation.turn(); ; round++) {
      for (const endpoint of turn.splice(0)) {
        const client = this.#clients.get(endpoint)!
        try {
          const result = await attempt(client, options)
          this.#pin(() => this.#rotation.served(endpoint))
          return result
        } catch (error) {
          if (!(error instanceof CallError)) throw error
          if (signal?.aborted || client.closed.aborted) throw abortedError(signal)
          if (isRefusal(error)) throw new RefusedCall(error)
          if (isElection(error)) turn.push(endpoint)
          // A later failure must not hide that the call may have been executed.
          if (isInDoubt(error) || !failures.has(endpoint)) failures.set(endpoint, error)
          if (!isInDoubt(error)) continue
          manner.onDoubt?.()
          if (!isOneShot) continue
          this.#pin(() => this.#rotation.failed(endpoint))
          throw endpointError(endpoint, error)
        }
      }
      const leftMs = patientUntil - performance.now()
      if (turn.length === 0 || leftMs <= 0) throw clusterError(failures, this.#options.apiSetting)
      await pauseAfter(round, signal ?? this.moved, leftMs)
    }
  }

  /** `setTls` replaces the certificates for all later calls. */
  setTls(tls: TlsFiles): void {
    for (const client of this.#clients.values()) client.setTls(tls)
  }

  /** `close` cancels all calls and ends the connections. */
  close(): void {
    for (const client of this.#clients.values()) client.close()
  }

  #pin(change: () => void): void {
    const [before] = this.#rotation.turn()
    change()
    if (this.#rotation.turn()[0] === before) return
    this.#moved.abort()
    this.#moved = newController()
  }
}

/** `abortedError` returns v2's error for a call that was given up. */
export function abortedError(signal: AbortSignal | undefined): Error {
  const isTimeout = signal?.reason instanceof Error && signal.reason.name === 'TimeoutError'
  return isTimeout ? new DeadlineError() : new CancelledError()
}

function newController(): AbortController {
  const controller = new AbortController()
  setMaxListeners(0, controller.signal)
  return controller
}

function clientOf(endpoint: string, options: CallerOptions): V3Client {
  const { tls, dialTimeoutMs = DIAL_TIMEOUT_MS, socketOf, trace } = options
  const url = URL.parse(endpoint)
  const inUrl = url?.username
    ? { username: decodeURIComponent(url.username), password: decodeURIComponent(url.password) }
    : undefined
  return new V3Client({
    endpoints: [endpoint],
    tls,
    dialTimeoutMs,
    credentials: options.credentials ?? inUrl,
    socketPath: url === null ? undefined : socketOf?.(url),
    failsFast: true,
    trace: trace && ((_, path) => trace(`POST ${hideLogins(endpoint)}${path}`)),
  })
}
