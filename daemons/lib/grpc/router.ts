import type { Deadlines } from '../http2/deadlines.ts'
import type { Methods } from './call.ts'
import { DEFAULT_GRPC_LIMITS, type GrpcLimits } from './limits.ts'
import { type Clock, Memory } from './memory.ts'
import type { ServerCall } from './server-call.ts'
import type { Session } from './session.ts'
import { CODE, Status } from './status.ts'

const STOPPED = new Status(CODE.unavailable, 'the server has stopped')
const DEADLINE_EXCEEDED = new Status(CODE.deadlineExceeded, 'context deadline exceeded')

export interface GrpcOptions {
  limits?: Partial<GrpcLimits>
  /** The status of the calls that end because the server stops. */
  stopped?: Status
  /** The status of a call whose `grpc-timeout` has passed. */
  deadlineExceeded?: Status
  /** Called for the exception of a method, and for connections and calls that the server ends over an error. */
  onError?: (error: Error) => void
}

/** The `Router` finds the method of a call, and holds what all connections of a server share. */
export class Router {
  readonly limits: GrpcLimits
  readonly deadlines: Deadlines
  readonly stopped: Status
  readonly deadlineExceeded: Status
  readonly sessions = new Set<Session>()
  readonly memory: Memory
  /** The calls that came before the methods. */
  readonly waiting = new Set<ServerCall>()
  /** Undefined until `open`. */
  methods: Methods | undefined = undefined
  isStopped = false
  readonly #onError: GrpcOptions['onError']

  constructor(options: GrpcOptions, clock: Clock) {
    this.limits = { ...DEFAULT_GRPC_LIMITS, ...options.limits }
    this.deadlines = clock.deadlines
    this.memory = new Memory(this.limits, clock, () => this.#dropStalled())
    this.stopped = options.stopped ?? STOPPED
    this.deadlineExceeded = options.deadlineExceeded ?? DEADLINE_EXCEEDED
    this.#onError = options.onError
  }

  /** `open` sets the methods, and passes them the calls that wait. */
  open(methods: Methods): void {
    this.methods = methods
    for (const call of this.waiting) {
      this.waiting.delete(call)
      call.route()
    }
  }

  /** `stop` ends all calls, and refuses later ones. */
  stop(): void {
    this.isStopped = true
    for (const session of this.sessions) session.stop()
  }

  /** `unimplemented` words the status of a path without a method as Go's gRPC does. */
  unimplemented(path: string): Status {
    const name = path.startsWith('/') ? path.slice(1) : path
    const slash = name.lastIndexOf('/')
    if (slash < 0) return new Status(CODE.unimplemented, `malformed method name: ${JSON.stringify(path)}`)
    const service = name.slice(0, slash)
    const isKnown = this.methods?.keys().some(known => known.slice(1, known.lastIndexOf('/')) === service)
    const text = isKnown ? `unknown method ${name.slice(slash + 1)} for service` : 'unknown service'
    return new Status(CODE.unimplemented, `${text} ${service}`)
  }

  /** `report` logs the exception of a method. */
  report(path: string, cause: unknown): void {
    const details = (cause instanceof Error && cause.stack) || String(cause)
    this.#onError?.(new Error(`internal error in a call of ${path}: ${details}`, { cause }))
  }

  #dropStalled(): void {
    let count = 0
    for (const session of this.sessions) count += session.dropStalled()
    if (count > 0)
      this.#onError?.(new Error(`memory is short: ended the gRPC calls of stalled clients (${count})`))
  }
}
