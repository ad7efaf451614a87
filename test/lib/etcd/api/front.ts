import { randomBytes } from 'node:crypto'
import type { DescMessage, DescMethod, MessageInitShape, MessageShape } from '@bufbuild/protobuf'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import type { Call, Method, Receiver } from '#lib/grpc/call.ts'
import type { Status } from '#lib/grpc/status.ts'
import type { Peer } from '#lib/http/request.ts'
import { Metrics } from '#lib/metrics/metrics.ts'
import { Passwords } from '../../../../daemons/etcd/auth/passwords.ts'
import type { Member } from '../../../../daemons/etcd/member/member.ts'
import type { MemberOptions } from '../../../../daemons/etcd/member/options.ts'
import { authMethods } from '../../../../daemons/etcd/rpc/auth/service.ts'
import type { RpcContext } from '../../../../daemons/etcd/rpc/context.ts'
import { decode, encode } from '../../../../daemons/etcd/rpc/method.ts'
import { bytesOf } from '../../../../daemons/etcd/rpc/requests.ts'
import { Services } from '../../../../daemons/etcd/rpc/services.ts'
import { Identities } from '../../../../daemons/etcd/users/identity.ts'
import { type Node, World } from '../member/world.ts'

type Described<I extends DescMessage, O extends DescMessage> = DescMethod & { input: I; output: O }
/** `user` becomes the name in the client's certificate, and the rest is metadata. */
type Sender = Record<string, string>

/** `TestCall` is a call whose client is a test. Setting `isFull` makes it a client that does not read. */
export class TestCall<I extends DescMessage, O extends DescMessage> implements Call {
  readonly path: string
  readonly peer: Peer
  readonly answers: MessageShape<O>[] = []
  status: Status | 'ok' | undefined
  isOver = false
  isFull = false
  isPaused = false
  onCancel: (() => void) | undefined
  onDrain: (() => void) | undefined
  /** The requests that the service has not taken yet. */
  readonly unread: (Uint8Array | 'end')[] = []
  readonly #described: Described<I, O>
  readonly #method: Method
  readonly #sender: Sender
  readonly #receiver: Receiver | undefined

  constructor(described: Described<I, O>, services: Services, sender: Sender) {
    this.path = `/${described.parent.typeName}/${described.name}`
    const clientCertificate = { commonName: sender['user'] ?? '', alternativeNames: '' }
    this.peer = { address: '', isEncrypted: true, clientCertificate }
    this.#described = described
    this.#sender = sender
    this.#method = services.methods.get(this.path)!
    this.#receiver = this.#method.takes === 'stream' ? this.#method.open(this) : undefined
  }

  /** `ask` sends a request, or ends the client's side of a stream. */
  ask(request: MessageInitShape<I> | 'end'): this {
    const bytes = request === 'end' ? request : encode(this.#described.input, request)
    if (this.#method.takes === 'one') this.#method.run(bytes as Uint8Array, this)
    else this.unread.push(bytes)
    this.#deliver()
    return this
  }

  cancel(): void {
    this.isOver = true
    this.onCancel?.()
  }

  drain(): void {
    this.isFull = false
    this.onDrain?.()
  }

  metadata(name: string): string | undefined {
    return this.#sender[name]
  }

  send(bytes: Uint8Array, shared: Uint8Array = new Uint8Array(0)): void {
    this.answers.push(decode(this.#described.output, new Uint8Array(Buffer.concat([bytes, shared]))))
  }

  reply(bytes: Uint8Array): void {
    this.send(bytes)
    this.end()
  }

  end(status?: Status): void {
    this.isOver = true
    this.status = status ?? 'ok'
  }

  pause(): void {
    this.isPaused = true
  }

  resume(): void {
    this.isPaused = false
    this.#deliver()
  }

  #deliver(): void {
    while (!this.isPaused && !this.isOver && this.unread.length > 0) {
      const next = this.unread.shift()!
      if (next === 'end') this.#receiver!.ended()
      else this.#receiver!.message(next)
    }
  }
}

/** `Front` is the v3 API of a member in a `World`. */
export class Front {
  readonly world: World
  readonly member: Member
  readonly services: Services
  readonly metrics = new Metrics()

  constructor(world: World, node: Node) {
    const member = node.member!
    const { v3 } = member
    const env = world.envOf(node)
    const identities = new Identities(
      { member, v3, env },
      { tokenTtlMs: 1000, jwt: undefined, clientCertAuth: true },
    )
    const context: RpcContext = { member, v3, env, identify: (call, done) => identities.identify(call, done) }
    const passwords = new Passwords({ randomBytes, later: callback => env.setTimer(0, callback) }, 4)
    const limits = { txnOpsMax: 128, requestBytesMax: 1000, progressIntervalMs: 5000, electionMs: 1000 }
    this.world = world
    this.member = member
    this.services = new Services(
      context,
      { version: '3.5.30', ...limits, metrics: this.metrics, timesCalls: true },
      authMethods(context, { identities, passwords, randomBytes }),
    )
  }

  /** `open` begins a call. */
  open<I extends DescMessage, O extends DescMessage>(
    method: Described<I, O>,
    sender: Sender = {},
  ): TestCall<I, O> {
    return new TestCall(method, this.services, sender)
  }

  /** `status` makes a call, and returns how it has ended. */
  status<I extends DescMessage>(
    method: Described<I, DescMessage>,
    request: MessageInitShape<I>,
    sender: Sender = {},
  ): Status | 'ok' {
    return this.finish(this.open(method, sender).ask(request)).status!
  }

  /** `call` makes a call that must succeed, and returns its answer. */
  call<I extends DescMessage, O extends DescMessage>(
    method: Described<I, O>,
    request: MessageInitShape<I>,
    sender: Sender = {},
  ): MessageShape<O> {
    const { status, answers } = this.finish(this.open(method, sender).ask(request))
    if (status !== 'ok') throw new Error(`${method.name}: ${status?.message}`)
    return answers[0]!
  }

  /** `finish` lets time pass until a call has ended. */
  finish<C extends Call>(call: C): C {
    this.world.until(`the end of ${call.path}`, () => call.isOver)
    return call
  }

  /** `put` returns the revision. */
  put(key: string, value = '', lease = 0n, sender: Sender = {}): bigint {
    return this.call(KV.method.put, { key: bytesOf(key), value: bytesOf(value), lease }, sender).header!
      .revision
  }

  /** `keys` lists all keys. */
  keys(): string[] {
    const { kvs } = this.call(KV.method.range, { key: bytesOf('\0'), rangeEnd: bytesOf('\0') })
    return kvs.map(({ key }) => Buffer.from(key).toString('latin1'))
  }
}

/** `startFronts` founds a cluster, and returns its members once they serve v3, the leader first. */
export function startFronts(ids = ['a'], set: Partial<MemberOptions> = {}): [Front, ...Front[]] {
  const world = new World()
  const nodes = ids.map(id => world.start(id, ids, set))
  world.until('v3', () => nodes.every(({ member }) => member?.v3.isCapable === true))
  const leader = world.leader()
  return [
    new Front(world, leader),
    ...nodes.filter(node => node !== leader).map(node => new Front(world, node)),
  ]
}
