import {
  create,
  type DescMethod,
  fromBinary,
  type MessageInitShape,
  type MessageShape,
  toBinary,
} from '@bufbuild/protobuf'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { CODE, Status } from '#lib/grpc/status.ts'
import type { KvRequest, KvResult } from '../../../../daemons/etcd/mvcc/types.ts'
import type { Node } from '../../cluster.ts'
import type { Random } from '../../world/random.ts'
import { US_PER_MS } from '../../world/schedule.ts'
import { isError, REFUSED } from '../check/calls.ts'
import type { Outcome, Write } from '../model/model.ts'
import { leavesOf } from '../model/requests.ts'
import { showOutcome, showRequest } from '../model/text.ts'
import { Connection, type Dial } from './connection.ts'
import { type Scene, servedBy } from './scene.ts'
import { type Story, wait } from './story.ts'
import { outcomeOf, wire } from './wire.ts'

/** Milliseconds that a client waits for an answer. */
const PATIENCE_MS = 3000
/** This share of calls is given up almost at once, in the middle of the member's work. */
const HASTY_PROBABILITY = 0.02
const HASTY_MS_MEAN = 10
const MOVE_PROBABILITY = 0.1
/** A client rests this long after an error, so that a run does not consist of refusals. */
const BACKOFF_MS_MEAN = 200

/** `Listener` takes the answers of a call. */
export interface Listener<M extends DescMethod> extends Pick<Dial, 'window' | 'needsLeader' | 'onEnd'> {
  onMessage: (message: MessageShape<M['output']>) => void
}

/** A `Stream` is an open call. */
export interface Stream<M extends DescMethod> {
  readonly connection: Connection
  write(message: MessageInitShape<M['input']>): void
}

/** `Client` calls one member after another, and shows each request of the store and its answer to the checker. */
export class Client {
  readonly scene: Scene
  readonly random: Random
  readonly #user: string
  /** The highest revision that this client has heard of. */
  revision = 1
  #node: Node | undefined
  #isPinned = false

  constructor(scene: Scene, random: Random, user = 'root') {
    this.scene = scene
    this.random = random
    this.#user = user
  }

  /** `node` is the member of the last call. */
  get node(): Node | undefined {
    return this.#node
  }

  /** `pin` sends all further calls to one member. */
  pin(node: Node): this {
    this.#node = node
    this.#isPinned = true
    return this
  }

  /** `move` lets the next call go to any member. */
  move(): void {
    if (!this.#isPinned) this.#node = undefined
  }

  sleep(ms: number): Story {
    return wait(resume => this.scene.schedule.after(ms * US_PER_MS, undefined, 'client', () => resume()))
  }

  /** `think` rests between two operations, `times` as long as is usual in this run. */
  think(times = 1): Story {
    return this.sleep(this.random.exponential(this.scene.options.thinkMsMean * times))
  }

  /** `value` makes a value that no other write has. */
  value(): string {
    const { paddedShare, valueBytesMax } = this.scene.options
    const padding = this.random.chance(paddedShare) ? this.random.below(valueBytesMax) : 0
    return `v${++this.scene.serial}${'.'.repeat(padding)}`
  }

  /** `kv` runs a range, put, delete or transaction. */
  *kv<R extends KvRequest>(request: R): Story<Extract<KvResult, { type: R['type'] }> | Status> {
    const isRead = leavesOf(request).every(({ type }) => type === 'range')
    const outcome = isRead ? yield* this.#read(request) : yield* this.write(request as Write)
    return outcome as Extract<KvResult, { type: R['type'] }> | Status
  }

  /** `write` asks for a change. */
  write(change: Write): Story<Outcome> {
    return this.#checked(change, this.#choose(), this.scene.calls.write(change, this.#user))
  }

  /** `call` makes a call of one request, and takes its first answer. */
  *call<M extends DescMethod>(
    method: M,
    request: MessageInitShape<M['input']>,
    patienceMs = PATIENCE_MS,
  ): Story<MessageShape<M['output']> | Status> {
    const answer = yield* this.#call(this.#choose(), method, request, patienceMs)
    yield* this.#recoverFrom(answer)
    return answer
  }

  /** `open` begins a call. It returns undefined while no member runs. */
  open<M extends DescMethod>(method: M, listener: Listener<M>): Stream<M> | undefined {
    return this.#open(this.#choose(), method, listener)
  }

  #read(request: KvRequest): Story<Outcome> {
    const node = this.#choose()
    // A member that restarts before the call arrives loses the call, so this index holds for the one that answers.
    const index = (node && servedBy(node))?.appliedIndex ?? 0
    return this.#checked(request, node, this.scene.calls.read(request, this.#user, index))
  }

  *#checked(
    request: Write | KvRequest,
    node: Node | undefined,
    check: (outcome: Outcome) => void,
  ): Story<Outcome> {
    const [method, message] = wire(request, this.random.chance(0.5))
    const answer = yield* this.#call(node, method, message, PATIENCE_MS)
    const outcome = answer instanceof Status ? answer : outcomeOf(request, answer)
    this.scene.log?.(() => `${this.#user} at ${node?.id}: ${showRequest(request)} -> ${showOutcome(outcome)}`)
    check(outcome)
    if ('revision' in outcome) this.revision = Math.max(this.revision, outcome.revision)
    yield* this.#recoverFrom(outcome)
    return outcome
  }

  *#call<M extends DescMethod>(
    node: Node | undefined,
    method: M,
    request: MessageInitShape<M['input']>,
    patienceMs: number,
  ): Story<MessageShape<M['output']> | Status> {
    if (node?.machine.process === undefined) return REFUSED
    const isHasty = this.scene.isOn && this.random.chance(HASTY_PROBABILITY)
    const waitUs = (isHasty ? this.random.exponential(HASTY_MS_MEAN) : patienceMs) * US_PER_MS
    return yield* wait<MessageShape<M['output']> | Status>(resume => {
      const end = (answer: MessageShape<M['output']> | Status | undefined): void => {
        if (answer === undefined) throw new Error(`${method.name} has ended without an answer`)
        timer.cancelled = true
        stream.connection.hangUp()
        resume(answer)
      }
      const timer = this.scene.schedule.after(waitUs, undefined, 'client', () => end(ERRORS.deadlineExceeded))
      const stream = this.#open(node, method, {
        window: Number.POSITIVE_INFINITY,
        onMessage: end,
        onEnd: end,
      })!
      stream.write(request)
    })
  }

  #open<M extends DescMethod>(
    node: Node | undefined,
    method: M,
    listener: Listener<M>,
  ): Stream<M> | undefined {
    const process = node?.machine.process
    if (node === undefined || process === undefined) return undefined
    const served = servedBy(node)!
    const connection = new Connection({
      ...listener,
      schedule: this.scene.schedule,
      random: this.random,
      process,
      methods: () => served.methods,
      path: `/${method.parent.typeName}/${method.name}`,
      user: this.#user,
      onMessage: bytes => listener.onMessage(fromBinary(method.output, bytes) as MessageShape<M['output']>),
    })
    const { input } = method
    return { connection, write: message => connection.write(toBinary(input, create(input, message))) }
  }

  *#recoverFrom(answer: unknown): Story {
    if (!(answer instanceof Status)) return
    const isOfMember =
      answer.code === CODE.unavailable ||
      [ERRORS.deadlineExceeded, ERRORS.notCapable, ERRORS.notForLearner, ERRORS.noSpace].some(error =>
        isError(answer, error),
      )
    if (!isOfMember) return
    this.move()
    yield* this.sleep(this.random.exponential(BACKOFF_MS_MEAN))
  }

  #choose(): Node | undefined {
    if (this.#isPinned) return this.#node
    if (this.#node?.standing !== 'running' || this.random.chance(MOVE_PROBABILITY)) {
      const running = this.scene.cluster.standing('running')
      this.#node = running.length === 0 ? undefined : this.random.pick(running)
    }
    return this.#node
  }
}
