import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { Election, type LeaderKey } from '#lib/etcd/v3/generated/election_pb.js'
import type { Call } from '#lib/grpc/call.ts'
import { CODE, Status } from '#lib/grpc/status.ts'
import type { Key, KeyValue, KvRequest, RangeResult, TxnRequest, WatchAnswer } from '../mvcc/types.ts'
import type { WatchSink, WatchStream } from '../mvcc/view.ts'
import { read, write } from './access.ts'
import type { RpcContext } from './context.ts'
import { decode, encode, headerOf, type MethodsOf, unary } from './method.ts'
import { oldestOf, type Queues, watchFrom } from './queue.ts'
import { below, bytesOf, clamp, createdAt, deleteOf, keyOf, putOf, txnOf } from './requests.ts'

const NO_LEADER = new Status(CODE.unknown, 'election: no leader')
const NOT_LEADER = new Status(CODE.unknown, 'election: not leader')
const LEADER_MISSING = new Status(CODE.unknown, '"leader" field must be provided')

/** `electionService` makes the methods of the Election service. */
export function electionService(context: RpcContext, queues: Queues): MethodsOf<typeof Election> {
  const { method } = Election
  return {
    campaign: unary(method.campaign, ({ name, lease, value }, answer, call) =>
      queues.enter(call, { name: keyOf(name), lease, value }, (place, revision) =>
        answer({
          header: headerOf(context, revision),
          leader: { name, key: bytesOf(place.key), rev: BigInt(place.createRevision), lease: place.lease },
        }),
      ),
    ),
    proclaim: unary(method.proclaim, ({ leader, value }, answer, call) => {
      // The key keeps its lease, so that no proclamation can make a leader immortal.
      const txn = ifLeading(leader, key => ({ ...putOf(key, value, 0n), ignoreLease: true }))
      write(context, call, txn, ({ succeeded, revision }) =>
        answer(succeeded ? { header: headerOf(context, revision) } : NOT_LEADER),
      )
    }),
    resign: unary(method.resign, ({ leader }, answer, call) =>
      write(context, call, ifLeading(leader, deleteOf), ({ revision }) =>
        answer({ header: headerOf(context, revision) }),
      ),
    ),
    leader: unary(method.leader, ({ name }, answer, call) =>
      read(context, call, oldestOf(keyOf(name)), ({ kvs: [kv], revision }) =>
        answer(kv === undefined ? NO_LEADER : leaderResponse(context, kv, revision)),
      ),
    ),
    observe: {
      takes: 'one',
      run(bytes, call) {
        const name = keyOf(decode(method.observe.input, bytes).name)
        read(context, call, oldestOf(name), result => new Observer(context, call, name).found(result))
      },
    },
  }
}

/** `ifLeading` guards an operation on a leader's key. @throws Status if the request names none */
function ifLeading(leader: LeaderKey | undefined, operation: (key: Key) => KvRequest): TxnRequest {
  if (leader === undefined) throw LEADER_MISSING
  if (leader.key.length === 0) throw ERRORS.emptyKey
  const key = keyOf(leader.key)
  // Revision 0 would match a key that does not exist.
  return txnOf([createdAt(key, clamp(leader.rev) || -1)], [operation(key)], [])
}

function leaderResponse(context: RpcContext, kv: KeyValue, revision: number) {
  return {
    header: headerOf(context, revision),
    kv: {
      key: bytesOf(kv.key),
      createRevision: BigInt(kv.createRevision),
      modRevision: BigInt(kv.modRevision),
      version: BigInt(kv.version),
      value: kv.value,
      lease: kv.lease,
    },
  }
}

/** `Observer` sends each value of the leader's key, and looks for the next leader when that key is deleted. */
class Observer implements WatchSink {
  readonly #context: RpcContext
  readonly #call: Call
  readonly #name: Key
  #stream: WatchStream | undefined
  #leader: KeyValue | undefined

  constructor(context: RpcContext, call: Call, name: Key) {
    this.#context = context
    this.#call = call
    this.#name = name
    call.onCancel = () => this.#stream?.close()
    call.onDrain = () => this.#stream?.drained()
  }

  get isFull(): boolean {
    return this.#call.isFull
  }

  /** `found` takes the result of a search for the leader, and watches from there on. */
  found({ kvs: [kv], revision }: RangeResult): void {
    if (kv === undefined) this.#leader = undefined
    else if (kv.key !== this.#leader?.key || kv.modRevision !== this.#leader.modRevision)
      this.#tell(kv, revision)
    this.#stream = this.#context.v3.store.openWatches(this)
    this.#stream.create(watchFrom(below(this.#name), revision + 1))
  }

  send(answer: WatchAnswer): void {
    if (answer.type === 'compacted') this.#check()
    if (answer.type !== 'events') return
    for (const { kv } of answer.events) {
      if (this.#leader !== undefined && kv.key !== this.#leader.key) continue
      if (kv.version === 0) {
        this.#check()
        return
      }
      this.#tell(kv, kv.modRevision)
    }
  }

  #check(): void {
    this.#stream?.close()
    this.#stream = undefined
    this.#context.v3.store.range(oldestOf(this.#name), result => {
      if (result instanceof Status) this.#call.end(result)
      else if (!this.#call.isOver) this.found(result)
    })
  }

  #tell(kv: KeyValue, revision: number): void {
    this.#leader = kv
    this.#call.send(encode(Election.method.observe.output, leaderResponse(this.#context, kv, revision)))
  }
}
