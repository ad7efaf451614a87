import type { Call, Methods, Receiver } from '#lib/grpc/call.ts'
import { Status } from '#lib/grpc/status.ts'
import type { Peer } from '#lib/http/request.ts'
import type { Random } from '../../world/random.ts'
import { type Owner, type Schedule, US_PER_MS } from '../../world/schedule.ts'
import { REFUSED } from '../check/calls.ts'

/** Milliseconds on average that a message travels between client and member. */
const TRAVEL_MS_MEAN = 1

/** `Dial` describes one call from the client's side. */
export interface Dial {
  schedule: Schedule
  random: Random
  /** The member's process, and its services once it has read its disk. */
  process: Owner
  methods: () => Methods | undefined
  path: string
  /** The common name of the client's certificate. */
  user: string
  needsLeader?: boolean
  /** The call is full while so many messages are unread. */
  window: number
  onMessage: (bytes: Uint8Array) => void
  onEnd: (status: Status | undefined) => void
}

/** `Connection` is one gRPC call in the simulated world. Messages keep their order in each direction, and take time. */
export class Connection implements Call {
  readonly path: string
  readonly peer: Peer
  isOver = false
  isFull = false
  onCancel: (() => void) | undefined
  onDrain: (() => void) | undefined
  readonly #dial: Dial
  #receiver: Receiver | undefined
  /** The client's messages that have arrived while the service has paused. */
  readonly #held: Uint8Array[] = []
  #isPaused = false
  #isDelivering = false
  #unread = 0
  #isHungUp = false
  #upUs = 0
  #downUs = 0

  constructor(dial: Dial) {
    this.#dial = dial
    this.path = dial.path
    const clientCertificate = { commonName: dial.user, alternativeNames: '' }
    this.peer = { address: '10.0.0.1', isEncrypted: true, clientCertificate }
  }

  // The client's side.

  /** `isLost` says that the member's process has ended, so that nothing more will be sent. */
  get isLost(): boolean {
    return this.#dial.process.ended
  }

  /** `write` sends a request. The first one opens the call. */
  write(bytes: Uint8Array): void {
    this.#up(() => {
      this.#held.push(bytes)
      this.#deliver()
    })
  }

  /** `stall` keeps the client from reading what is sent from now on, for so long. */
  stall(ms: number): void {
    this.#downUs = Math.max(this.#downUs, this.#dial.schedule.nowUs + Math.round(ms * US_PER_MS))
  }

  /** `hangUp` cancels the call. The client hears nothing more of it. */
  hangUp(): void {
    this.#isHungUp = true
    if (this.isOver) return
    this.#up(() => {
      this.isOver = true
      this.onCancel?.()
    })
  }

  // The service's side.

  metadata(name: string): string | undefined {
    return name === 'hasleader' && this.#dial.needsLeader === true ? 'true' : undefined
  }

  send(bytes: Uint8Array, shared?: Uint8Array): void {
    if (this.isOver) return
    this.#unread += 1
    this.isFull ||= this.#unread >= this.#dial.window
    // The bytes are read only on arrival, so that it shows if the service changes them meanwhile.
    this.#down(() => {
      this.#unread -= 1
      if (this.isFull && this.#unread === 0) this.#up(() => this.#drain())
      this.#dial.onMessage(Buffer.concat(shared === undefined ? [bytes] : [bytes, shared]))
    })
  }

  reply(bytes: Uint8Array): void {
    if (this.isOver) return
    this.isOver = true
    this.#down(() => this.#dial.onMessage(Buffer.from(bytes)))
  }

  end(status?: Status): void {
    if (this.isOver) return
    this.isOver = true
    this.#down(() => this.#dial.onEnd(status))
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    // The real transport also delivers before `resume` returns.
    if (!this.#isDelivering) this.#deliver()
  }

  #deliver(): void {
    const method = this.#dial.methods()?.get(this.path)
    if (method === undefined) {
      this.end(REFUSED)
      return
    }
    this.#isDelivering = true
    try {
      if (method.takes === 'stream') this.#receiver ??= method.open(this)
      while (this.#held.length > 0 && !this.#isPaused && !this.isOver) {
        const bytes = this.#held.shift()!
        if (method.takes === 'one') method.run(bytes, this)
        else this.#receiver!.message(bytes)
      }
    } catch (error) {
      if (!(error instanceof Status)) throw error
      this.end(error)
    }
    this.#isDelivering = false
  }

  #drain(): void {
    if (!this.isFull || this.#unread >= this.#dial.window) return
    this.isFull = false
    this.onDrain?.()
  }

  #up(arrive: () => void): void {
    const { schedule, process } = this.#dial
    this.#upUs = this.#arrivalUs(this.#upUs)
    schedule.after(this.#upUs - schedule.nowUs, process, 'call', () => {
      if (!this.isOver) arrive()
    })
  }

  #down(arrive: () => void): void {
    const { schedule } = this.#dial
    this.#downUs = this.#arrivalUs(this.#downUs)
    schedule.after(this.#downUs - schedule.nowUs, undefined, 'client', () => {
      if (!this.#isHungUp) arrive()
    })
  }

  #arrivalUs(notBeforeUs: number): number {
    const { schedule, random } = this.#dial
    return Math.max(notBeforeUs, schedule.nowUs + Math.round(random.exponential(TRAVEL_MS_MEAN) * US_PER_MS))
  }
}
