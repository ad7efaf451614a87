import assert from 'node:assert'
import { Status } from '#lib/grpc/status.ts'
import { decodeStoreChange, encodeStoreChange } from '../../../../daemons/etcd/mvcc/codec.ts'
import { checksumAt, recordBytes, writeRecord } from '../../../../daemons/etcd/mvcc/files/record.ts'
import { filesOf } from '../../../../daemons/etcd/mvcc/manifest.ts'
import type {
  Change,
  RangeRequest,
  Result,
  WatchAnswer,
  WatchRequest,
} from '../../../../daemons/etcd/mvcc/types.ts'
import type { StoreHash } from '../../../../daemons/etcd/mvcc/view.ts'
import { Random } from '../../random.ts'
import { NaiveStore } from './naive.ts'
import { ALL, range } from './requests.ts'
import { FOLDER, Listener, Rig } from './rig.ts'
import { Traffic } from './traffic.ts'

/** `hashOf` computes the hash that a store in the state of `model` must have. */
export function hashOf(model: NaiveStore, revision = model.revision): StoreHash {
  let hash = 0
  for (const kv of model.kept().filter(kv => kv.modRevision <= revision)) {
    const bytes = Buffer.alloc(recordBytes(kv))
    writeRecord(bytes, 0, kv)
    hash = (hash + checksumAt(bytes, 0)) >>> 0
  }
  return { hash, revision, compactRevision: model.compactRevision }
}

/** `assertEqual` compares all that a store and a model hold. */
export function assertEqual(rig: Rig, model: NaiveStore): void {
  const { store } = rig
  const kvs = model.at(model.revision)
  assert.deepStrictEqual(rig.hash(), hashOf(model))
  assert.deepStrictEqual(rig.range(range('\0', ALL)).kvs, kvs)
  assert.deepStrictEqual([store.statistics.keys, store.alarms, rig.failures], [kvs.length, model.alarms, []])
  const leases = [...store.leases()].map(({ id, ttlSeconds, remainingSeconds }) => ({
    id,
    ttlSeconds,
    remainingSeconds,
  }))
  assert.deepStrictEqual(leases, [...model.leases.values()])
  for (const { id } of leases)
    assert.deepStrictEqual(
      store.keysOf(id),
      kvs.filter(kv => kv.lease === id).map(kv => kv.key),
    )
}

/** `pageAfter` goes on with a list as Kubernetes does. */
function pageAfter(request: RangeRequest, result: Result | Status): RangeRequest | undefined {
  if (result instanceof Status || result.type !== 'range' || !result.more) return undefined
  return { ...request, key: `${result.kvs.at(-1)!.key}\0`, revision: request.revision || result.revision }
}

/**
 * `Comparison` gives a store and the naive model the same random traffic. The store's background work runs a few steps
 * at a time, so that it meets reads, watches, crashes and snapshots from another member at any point.
 */
export class Comparison {
  /** These count the things that a run has seen, so that a test can tell that it saw them. */
  readonly seen = { slicedReads: 0, pages: 0, events: 0, progress: 0, overtaken: 0, restarts: 0, installs: 0 }
  readonly #random: Random
  readonly #model = new NaiveStore()
  readonly #traffic: Traffic
  /** The other member applies every change too. */
  readonly #leader = new Rig().open()
  #rig = new Rig().open()
  #listener = new Listener(this.#rig.store)
  /** Each watch with the revision that its next event may have. */
  readonly #watches = new Map<bigint, { request: WatchRequest; next: number }>()
  /** The changes since the last snapshot. */
  #log: Change[] = []
  #unanswered = 0
  #nextPage: RangeRequest | undefined

  constructor(seed: number) {
    this.#random = new Random(seed)
    this.#traffic = new Traffic(this.#random, this.#model)
  }

  run(rounds: number): void {
    for (let round = 0; round < rounds; round++) {
      const roll = this.#random.below(200)
      if (roll < 100) this.#apply()
      else if (roll < 155) this.#read()
      else if (roll < 188) this.#watch()
      else if (roll < 192) this.#snapshot()
      else if (roll < 195) this.#defragment()
      else if (roll < 197) this.#crash()
      else this.#install()
      for (let steps = this.#random.below(4); steps > 0; steps--) this.#rig.step()
    }
    this.#finish()
  }

  #draw(): { change: Change; expected: unknown } {
    const drawn = this.#traffic.change()
    const change = decodeStoreChange(encodeStoreChange(drawn, 3), 3)
    assert.deepStrictEqual(change, drawn)
    this.#leader.store.apply(change, false)
    this.#leader.store.turn()
    this.#leader.step()
    return { change, expected: this.#model.apply(drawn) }
  }

  #apply(): void {
    const { change, expected } = this.#draw()
    assert.deepStrictEqual(this.#rig.apply(change), expected)
    this.#log.push(change)
  }

  #read(): void {
    const request = this.#nextPage ?? this.#traffic.read()
    const expected = this.#model.apply(request)
    this.#nextPage = request.type === 'range' ? pageAfter(request, expected) : undefined
    this.seen.pages += Number(this.#nextPage !== undefined)
    let isSliced = false
    const done = (result: unknown): void => {
      this.#unanswered -= 1
      this.seen.slicedReads += Number(isSliced)
      assert.deepStrictEqual(result, expected)
    }
    this.#unanswered += 1
    if (request.type === 'range') this.#rig.store.range(request, done)
    else this.#rig.store.readTxn(request, done)
    isSliced = true
  }

  #watch(): void {
    const random = this.#random
    const { stream } = this.#listener
    this.#hear()
    this.#listener.capacity = random.pick([0, 1, 3, 100])
    if (random.chance(0.3)) stream.requestProgress()
    if (random.chance(0.2)) stream.notifyProgress()
    if (this.#watches.size > 6) {
      const id = random.pick([...this.#watches.keys()])
      stream.cancel(id)
      this.#watches.delete(id)
    } else {
      const request = this.#traffic.watch()
      this.#watches.set(stream.create(request)!, {
        request,
        next: request.startRevision || this.#model.revision + 1,
      })
    }
  }

  #hear(): void {
    for (const answer of this.#listener.take()) {
      if (answer.type === 'events' || answer.type === 'progress') this.#check(answer)
      if (answer.type !== 'compacted' || !this.#watches.has(answer.watchId)) continue
      assert(
        this.#watches.get(answer.watchId)!.next < answer.compactRevision,
        'only a missed revision ends a watch',
      )
      this.#watches.delete(answer.watchId)
      this.seen.overtaken += 1
    }
  }

  /** An answer must bring exactly the events up to its revision that the watch has not had. */
  #check(answer: WatchAnswer): void {
    const events = answer.type === 'events' ? answer.events : []
    this.seen.events += events.length
    this.seen.progress += Number(answer.type === 'progress')
    for (const id of answer.watchId === -1n ? this.#watches.keys() : [answer.watchId]) {
      const watch = this.#watches.get(id)!
      const expected = this.#model.events(watch.request, watch.next, answer.revision).map((event, at) => {
        const mayLack =
          event.kv.modRevision <= this.#model.compactRevision && events[at]?.prevKv === undefined
        return mayLack ? { ...event, prevKv: undefined } : event
      })
      assert.deepStrictEqual(events, expected)
      assert(answer.revision >= watch.next - 1, 'a watch never goes back')
      watch.next = answer.revision + 1
    }
  }

  #snapshot(): void {
    this.#rig.snapshot()
    this.#log = []
  }

  #defragment(): void {
    this.#unanswered += 1
    this.#rig.store.defragment(failure => {
      assert.equal(failure, undefined)
      this.#unanswered -= 1
    })
  }

  #crash(): void {
    const toss = (): boolean => this.#random.chance(0.5)
    this.#hear()
    this.#rig = new Rig(this.#rig.disk.crash(toss, toss)).open(this.#rig.saved?.manifest)
    for (const change of this.#log) this.#rig.apply(change)
    this.#unanswered = 0
    this.seen.restarts += 1
    assertEqual(this.#rig, this.#model)
    this.#listener = new Listener(this.#rig.store)
    const watches = [...this.#watches.values()]
    this.#watches.clear()
    for (const watch of watches)
      this.#watches.set(this.#listener.stream.create({ ...watch.request, startRevision: watch.next })!, watch)
  }

  /** The store misses some changes, and gets the other member's state instead. */
  #install(): void {
    const rig = this.#rig
    while (this.#unanswered > 0) assert(rig.step(), 'reads and defragmentations end')
    for (let missed = this.#random.below(12); missed > 0; missed--) this.#draw()
    rig.install(rig.receive(this.#leader.exported(), 1 + this.#random.below(3000)))
    this.#log = []
    this.seen.installs += 1
  }

  #finish(): void {
    const rig = this.#rig
    this.#listener.capacity = Number.POSITIVE_INFINITY
    this.#hear()
    rig.settle()
    this.#hear()
    for (const { request, next } of this.#watches.values())
      assert.deepStrictEqual(this.#model.events(request, next, this.#model.revision), [])
    assertEqual(rig, this.#model)
    assertEqual(this.#leader, this.#model)
    const revision = Math.max(1, this.#model.compactRevision, this.#model.revision - 3)
    assert.deepStrictEqual(rig.hash(revision), hashOf(this.#model, revision))
    assert.deepStrictEqual(
      [rig.defragment(), rig.store.usedBytes, this.#unanswered],
      [undefined, rig.store.sizeBytes, 0],
    )
    rig.settle()
    const files = filesOf(rig.snapshot()).map(({ name }) => `${FOLDER}/${name}`)
    rig.settle()
    assert.deepStrictEqual(rig.files('.seg'), files.sort())
    for (const hint of rig.files('.hint'))
      assert(files.includes(hint.replace('.hint', '.seg')), 'no hint is left over')
  }
}
