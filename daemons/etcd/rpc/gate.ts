import { ERRORS } from '#lib/etcd/v3/errors.ts'
import type { Call, Method, Receiver } from '#lib/grpc/call.ts'
import { CODE, Status } from '#lib/grpc/status.ts'
import type { Peer } from '#lib/http/request.ts'
import type { Alarm } from '../mvcc/types.ts'
import type { RpcContext } from './context.ts'
import { learnerRefusal } from './method.ts'
import type { Tallies, Tally } from './tallies.ts'

/** A stream that requires a leader ends after so many election timeouts without one. */
const LEADERLESS_TIMEOUTS_MAX = 3
/** A learner answers these. Range itself refuses the reads that are not serializable. */
const FOR_LEARNERS = /^\/etcdserverpb\.(KV\/Range|Maintenance\/(Status|Snapshot))$/
/** The alarm CORRUPT closes these services. The others are needed to find and replace the damaged member. */
const OF_DATA = /^\/(etcdserverpb\.(KV|Watch|Lease)|v3lockpb\.Lock|v3electionpb\.Election)\//
/** These methods may run without end. The others end by the member's own timeouts. */
const ENDLESS = /\/(Watch|LeaseKeepAlive|Snapshot|Lock|Campaign|Observe)$/
const LOGIN = '/etcdserverpb.Auth/Authenticate'
const NOT_ASCII = /[^\0-\x7f]/
const DEAF: Receiver = { message() {}, ended() {} }

/** `Rules` says how the gate treats one method. */
interface Rules {
  isForLearners: boolean
  isOfData: boolean
  isEndless: boolean
  /**
   * The call is taken during an election, even if it requires a leader. Go's client resumes a stream at once when its
   * member stops, which is while a leader hands over. It gives up for good if that stream or its login gets `no leader`.
   */
  outlastsElection: boolean
  tally: Tally
}

/** `Gate` applies the rules that hold for all methods, counts calls, and ends those that would never end. */
export class Gate {
  readonly #context: RpcContext
  readonly #electionMs: number
  readonly #tallies: Tallies
  readonly #endless = new Set<GatedCall>()
  readonly #needingLeader = new Set<GatedCall>()
  #stopTimer: (() => void) | undefined
  #isClosed = false

  constructor(context: RpcContext, electionMs: number, tallies: Tallies) {
    this.#context = context
    this.#electionMs = electionMs
    this.#tallies = tallies
  }

  /** `guard` returns the method behind the gate. */
  guard(path: string, method: Method): Method {
    const tally = this.#tallies.of(path, method)
    const rules: Rules = {
      isForLearners: FOR_LEARNERS.test(path),
      isOfData: OF_DATA.test(path),
      isEndless: ENDLESS.test(path),
      outlastsElection: tally.isStream || path === LOGIN,
      tally,
    }
    if (method.takes === 'stream') {
      const open = (outer: Call): Receiver => {
        const call = this.#admit(outer, rules)
        return call === undefined ? DEAF : counted(method.open(call), call)
      }
      return { takes: 'stream', open }
    }
    const run = (request: Uint8Array, outer: Call): void => {
      const call = this.#admit(outer, rules)
      if (call === undefined) return
      call.received(request)
      try {
        method.run(request, call)
      } catch (error) {
        call.fail(error)
      }
    }
    return { takes: 'one', run }
  }

  /** `close` ends the endless calls, and refuses new calls. */
  close(): void {
    this.#isClosed = true
    this.#stopTimer?.()
    for (const call of this.#endless) call.abort(ERRORS.stopped)
  }

  #admit(outer: Call, rules: Rules): GatedCall | undefined {
    const call = new GatedCall(
      outer,
      rules.tally,
      this.#context.env,
      rules.isEndless || rules.outlastsElection ? this.#forget : undefined,
    )
    const needsLeader = outer.metadata('hasleader') === 'true'
    const refusal = this.#refusalOf(outer, rules, needsLeader)
    if (refusal !== undefined) {
      call.end(refusal)
      return undefined
    }
    if (rules.isEndless) this.#endless.add(call)
    if (needsLeader && rules.outlastsElection) {
      this.#needingLeader.add(call)
      if (this.#stopTimer === undefined) this.#watchLeader(this.#hasLeader() ? 0 : 1)
    }
    return call
  }

  #refusalOf(call: Call, rules: Rules, needsLeader: boolean): Status | undefined {
    const { v3 } = this.#context
    if (this.#isClosed) return ERRORS.stopped
    if (!v3.isCapable) return ERRORS.notCapable
    if (v3.isLearner && !rules.isForLearners) return learnerRefusal(call)
    const version = call.metadata('client-api-version')
    if (version !== undefined && !isText(version)) return ERRORS.invalidApiVersion
    this.#tallies.countClient(version, rules.tally.isStream)
    if (needsLeader && !this.#hasLeader() && !(rules.outlastsElection && v3.isElecting === true))
      return ERRORS.noLeader
    return rules.isOfData && v3.store.alarms.some(isCorrupt) ? ERRORS.corrupt : undefined
  }

  /** A member whose disk is down applies nothing, so to a watch it is as good as cut off. */
  #hasLeader(): boolean {
    const { member } = this.#context
    return member.leader !== '' && member.isDiskDown !== true
  }

  #watchLeader(misses: number): void {
    this.#stopTimer = this.#context.env.setTimer(this.#electionMs, () => {
      const inRow = this.#hasLeader() ? 0 : misses + 1
      if (inRow >= LEADERLESS_TIMEOUTS_MAX)
        for (const call of this.#needingLeader) call.abort(ERRORS.noLeader)
      this.#stopTimer = undefined
      if (this.#needingLeader.size > 0) this.#watchLeader(inRow)
    })
  }

  readonly #forget = (call: GatedCall): void => {
    this.#endless.delete(call)
    this.#needingLeader.delete(call)
  }
}

/** `GatedCall` is a call as the services see it. Its `onCancel` also runs when the gate ends it. */
class GatedCall implements Call {
  onCancel: (() => void) | undefined = undefined
  readonly #outer: Call
  readonly #tally: Tally
  readonly #clock: RpcContext['env']
  readonly #startedMs: number
  readonly #onOver: ((call: GatedCall) => void) | undefined
  #isOver = false

  constructor(
    outer: Call,
    tally: Tally,
    clock: RpcContext['env'],
    onOver: ((call: GatedCall) => void) | undefined,
  ) {
    this.#outer = outer
    this.#tally = tally
    this.#clock = clock
    this.#startedMs = tally.durations === undefined ? 0 : clock.now()
    this.#onOver = onOver
    tally.started++
    outer.onCancel = () => {
      if (this.#finish(CODE.cancelled)) this.onCancel?.()
    }
  }

  get path(): string {
    return this.#outer.path
  }

  get peer(): Peer | undefined {
    return this.#outer.peer
  }

  get isOver(): boolean {
    return this.#isOver
  }

  get isFull(): boolean {
    return this.#outer.isFull
  }

  get onDrain(): (() => void) | undefined {
    return this.#outer.onDrain
  }

  set onDrain(callback: (() => void) | undefined) {
    this.#outer.onDrain = callback
  }

  metadata(name: string): string | undefined {
    return this.#outer.metadata(name)
  }

  send(bytes: Uint8Array, shared?: Uint8Array): void {
    if (this.#isOver) return
    this.#tally.sent++
    this.#tally.sentBytes += bytes.length + (shared?.length ?? 0)
    this.#outer.send(bytes, shared)
  }

  reply(bytes: Uint8Array): void {
    if (!this.#finish(CODE.ok)) return
    this.#tally.sent++
    this.#tally.sentBytes += bytes.length
    this.#outer.reply(bytes)
  }

  end(status?: Status): void {
    if (this.#finish(status?.code ?? CODE.ok)) this.#outer.end(status)
  }

  pause(): void {
    this.#outer.pause()
  }

  resume(): void {
    this.#outer.resume()
  }

  received(bytes: Uint8Array): void {
    this.#tally.received++
    this.#tally.receivedBytes += bytes.length
  }

  /** `abort` ends the call against the service's will, and lets it clean up. */
  abort(status: Status): void {
    if (this.#isOver) return
    this.end(status)
    this.onCancel?.()
  }

  /** `fail` ends the call with a thrown `Status`. Any other error is a bug, which the transport reports. */
  fail(error: unknown): void {
    if (!(error instanceof Status)) {
      if (this.#finish(CODE.internal)) this.onCancel?.()
      throw error
    }
    this.abort(error)
  }

  #finish(code: number): boolean {
    if (this.#isOver) return false
    this.#isOver = true
    this.#tally.handled[code]!++
    this.#tally.durations?.observe((this.#clock.now() - this.#startedMs) / 1000)
    this.#onOver?.(this)
    return true
  }
}

function counted(receiver: Receiver, call: GatedCall): Receiver {
  return {
    message(bytes) {
      if (call.isOver) return
      call.received(bytes)
      try {
        receiver.message(bytes)
      } catch (error) {
        call.fail(error)
      }
    },
    ended: () => receiver.ended(),
  }
}

function isCorrupt({ alarm }: Alarm): boolean {
  return alarm === 'corrupt'
}

/** `isText` tells whether a header's bytes are UTF-8. */
function isText(value: string): boolean {
  if (!NOT_ASCII.test(value)) return true
  const bytes = Buffer.from(value, 'latin1')
  return Buffer.from(bytes.toString()).equals(bytes)
}
