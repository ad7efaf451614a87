import type { GrpcLimits } from '#lib/grpc/limits.ts'
import { Router } from '#lib/grpc/router.ts'
import { Session } from '#lib/grpc/session.ts'
import { Budget } from '#lib/http2/budget.ts'
import { Http2Connection, type Link } from '#lib/http2/connection.ts'
import { Deadlines } from '#lib/http2/deadlines.ts'
import { FRAME } from '#lib/http2/frame.ts'
import { HpackDecoder } from '#lib/http2/hpack.ts'
import { cutFrames, cutMessages, type Frame, HELLO } from './frames.ts'
import { type Outcome, Toy } from './toy.ts'

interface RigOptions {
  limits?: Partial<GrpcLimits>
  idleTimeoutMs?: number
  /** The server has no methods yet. */
  isClosed?: boolean
  /** The client sends no preface. */
  isSilent?: boolean
  /** Another connection, whose server and clock this one shares. */
  beside?: Rig
}

/** A `Rig` is one connection to a `Toy`, without sockets and on a clock that the test moves. */
export class Rig implements Link {
  readonly toy: Toy
  readonly errors: string[]
  readonly deadlines: Deadlines
  readonly streamBudget: Budget
  readonly router: Router
  readonly session: Session
  readonly connection: Http2Connection
  /** All frames of the server since its greeting. */
  frames: Frame[] = []
  writes = 0
  isPaused = false
  /** The link takes one more write, and then waits for `connection.drained`. */
  isStuck = false
  state: 'open' | 'ended' | 'destroyed' = 'open'
  readonly #time: { now: number }
  #isDirty = false

  constructor({ limits = {}, idleTimeoutMs, isClosed, isSilent, beside }: RigOptions = {}) {
    this.toy = beside?.toy ?? new Toy()
    this.errors = beside?.errors ?? []
    this.deadlines = beside?.deadlines ?? new Deadlines(() => {})
    this.#time = beside === undefined ? { now: 0 } : beside.#time
    const clock = { deadlines: this.deadlines, now: () => this.#time.now }
    this.router =
      beside?.router ?? new Router({ limits, onError: error => this.errors.push(error.message) }, clock)
    this.streamBudget = beside?.streamBudget ?? new Budget(this.router.limits.streamBytesMax)
    if (!isClosed) this.router.open(this.toy.methods)
    this.session = new Session(this.router, undefined)
    const flushSoon = (): void => {
      this.#isDirty = true
    }
    const around = { ...clock, limits: this.router.limits, streamBudget: this.streamBudget, flushSoon }
    this.connection = new Http2Connection(this, around, this.session, idleTimeoutMs)
    if (isSilent) return
    this.send(HELLO)
    this.frames = []
    this.writes = 0
  }

  /** The code and reason of the server's last GOAWAY. */
  get goAway(): string | undefined {
    const payload = this.of(FRAME.goAway).at(-1)?.payload
    return payload && `${payload.readUInt32BE(4)} ${payload.subarray(8)}`.trim()
  }

  /** `send` passes bytes to the server as one read. */
  send(...pieces: Buffer[]): this {
    this.connection.receive(Buffer.concat(pieces))
    return this.turn()
  }

  /** `turn` ends a turn of the event loop. */
  turn(): this {
    while (this.#isDirty) {
      this.#isDirty = false
      this.connection.flush()
    }
    return this
  }

  wait(ms: number): this {
    this.#time.now += ms
    this.deadlines.advance(this.#time.now)
    return this.turn()
  }

  of(type: number, id?: number): Frame[] {
    return this.frames.filter(frame => frame.type === type && (id === undefined || frame.id === id))
  }

  /** `numbers` lists the error codes of RST_STREAM, or the increments of WINDOW_UPDATE. */
  numbers(type: number, id: number): number[] {
    return this.of(type, id).map(({ payload }) => payload.readUInt32BE(0))
  }

  body(id: number): Buffer {
    return Buffer.concat(this.of(FRAME.data, id).map(({ payload }) => payload))
  }

  /** `fields` merges the headers and trailers of a stream. */
  fields(id: number): Record<string, string> {
    const pairs: [string, string][] = []
    for (const { payload } of this.of(FRAME.headers, id))
      new HpackDecoder().decode(payload, 0, payload.length, {
        add: field => pairs.push([field.name, field.value]),
      })
    return Object.fromEntries(pairs)
  }

  outcome(id: number): Outcome {
    const { 'grpc-status': code, 'grpc-message': why = '' } = this.fields(id)
    const messages = cutMessages(this.body(id)).map(bytes => bytes.toString('latin1'))
    return { messages, status: code && `${code} ${decodeURIComponent(why)}`.trim() }
  }

  write(bytes: Buffer): boolean {
    this.writes++
    for (const frame of cutFrames(Buffer.from(bytes))) this.frames.push(frame)
    return !this.isStuck
  }

  pause(): void {
    this.isPaused = true
  }

  resume(): void {
    this.isPaused = false
  }

  end(): void {
    this.state = 'ended'
  }

  destroy(): void {
    this.state = 'destroyed'
    this.connection.closed()
  }

  report(why: string): void {
    this.errors.push(why)
  }
}
