import assert from 'node:assert'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { CODE, Status } from '#lib/grpc/status.ts'
import { Budget, type Sliced } from './budget.ts'
import { StoreFailure } from './files/failure.ts'
import { Pages } from './pages.ts'
import type { Parts } from './parts.ts'
import { checkPlan, type Plan, planOf } from './plan.ts'
import { checkRevision, isPage, readKey, readRange } from './ranges.ts'
import type { State } from './state.ts'
import type { KvResult, RangeRequest, RangeResult, TxnRequest, TxnResult } from './types.ts'

/** Each read that waits for its next slice holds what it has read so far. */
const LONG_READS_MAX = 1024
const TOO_LARGE = new Status(
  CODE.resourceExhausted,
  'etcdserver: the answer would be larger than 2 GiB: read the range in pages, with a limit',
)

type Outcome = RangeResult | TxnResult | Status

interface Read {
  request: RangeRequest | TxnRequest
  done: (outcome: Outcome) => void
  budget: Budget
  /** It is undefined until the read has begun on the present state. */
  slices: Sliced<RangeResult | TxnResult | undefined> | undefined
  /** The oldest revision that it reads. */
  revision: number
}

/** `Reads` answers ranges and read-only transactions. Those that need more than one slice take turns. */
export class Reads {
  readonly #parts: Parts
  readonly #waiting: Read[] = []
  readonly #pages = new Pages()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  get isBusy(): boolean {
    return this.#waiting.length > 0
  }

  /** `needsBelow` tells whether a compaction at `revision` would free records that a read still needs. */
  needsBelow(revision: number): boolean {
    return this.#waiting.some(read => read.revision < revision)
  }

  range(request: RangeRequest, done: (result: RangeResult | Status) => void): void {
    const { state, statistics } = this.#parts
    statistics.rangesTotal += 1
    if (request.rangeEnd !== '') {
      this.#start(request, done as Read['done'])
      return
    }
    let result: RangeResult | Status
    try {
      result = checkRevision(state, request.revision) ?? readKey(state, request, state.revision)
    } catch (error) {
      result = this.#failed(error)
    }
    done(result)
  }

  txn(request: TxnRequest, done: (result: TxnResult | Status) => void): void {
    this.#parts.statistics.txnsTotal += 1
    this.#start(request, done as Read['done'])
  }

  turn(): void {
    if (this.#waiting.length > 0) this.#advance(this.#waiting.splice(this.#next(), 1)[0]!)
  }

  /** `restart` lets the reads begin again on a new state. It is a later one, so their answers are as good. */
  restart(): void {
    for (const read of this.#waiting) {
      read.slices = undefined
      read.revision = Number.POSITIVE_INFINITY
      read.budget.restart()
    }
  }

  /**
   * `#next` returns the place of the read that has waited longest. Reads that only took turns would all hold nearly their
   * whole answers at once, so beyond a bound the largest one goes on alone, until its end frees its memory.
   */
  #next(): number {
    const sizes = this.#waiting.map(({ budget }) => budget.totalBytes)
    const largest = Math.max(...sizes)
    const others = sizes.reduce((sum, bytes) => sum + bytes, -largest)
    return others < this.#parts.folder.limits.readingBytes ? 0 : sizes.indexOf(largest)
  }

  #start(request: Read['request'], done: Read['done']): void {
    const { limits, env } = this.#parts.folder
    this.#advance({ request, done, budget: new Budget(limits, env), slices: undefined, revision: 0 })
  }

  #advance(read: Read): void {
    let outcome: Outcome | undefined
    try {
      outcome = this.#slice(read)
    } catch (error) {
      outcome = this.#failed(error)
    }
    if (outcome === undefined && this.#waiting.length < LONG_READS_MAX) {
      this.#waiting.push(read)
      this.#parts.wake()
    } else {
      read.done(outcome ?? ERRORS.tooManyRequests)
    }
  }

  #slice(read: Read): Outcome | undefined {
    const refusal = read.slices === undefined ? begin(this.#parts.state, read, this.#pages) : undefined
    if (refusal !== undefined) return refusal
    read.budget.refill()
    const step = read.slices!.next()
    return step.done === true ? (step.value ?? TOO_LARGE) : undefined
  }

  #failed(error: unknown): Status {
    if (!(error instanceof StoreFailure)) throw error
    this.#parts.folder.events.failed(error)
    // The member is about to end. This status sends the client to another one.
    return ERRORS.stopped
  }
}

function begin(state: State, read: Read, pages: Pages): Status | undefined {
  const { request, budget } = read
  const now = state.revision
  if (request.type === 'range') {
    read.revision = oldestOf(request, now)
    read.slices = readPage(state, request, now, budget, pages)
    return checkRevision(state, request.revision)
  }
  const plan = planOf(state, request)
  read.revision = oldestOf(plan, now)
  read.slices = readPlan(state, plan, now, budget)
  return checkPlan(state, plan)
}

function oldestOf(step: Plan['steps'][number], now: number): number {
  if (step.type === 'plan')
    return step.steps.reduce((oldest, inner) => Math.min(oldest, oldestOf(inner, now)), now)
  return step.type === 'range' && step.revision > 0 ? step.revision : now
}

function* readPage(
  state: State,
  request: RangeRequest,
  now: number,
  budget: Budget,
  pages: Pages,
): Sliced<RangeResult | undefined> {
  const result = yield* readRange(state, request, now, budget, pages.take(request))
  if (result !== undefined && isPage(request)) pages.note(request, result)
  return result
}

function* readPlan(
  state: State,
  { succeeded, steps }: Plan,
  now: number,
  budget: Budget,
): Sliced<TxnResult | undefined> {
  const responses: KvResult[] = []
  for (const step of steps) {
    assert(step.type === 'plan' || step.type === 'range', 'readTxn gets no writes')
    const response = yield* step.type === 'plan'
      ? readPlan(state, step, now, budget)
      : readRange(state, step, now, budget)
    if (response === undefined) return undefined
    responses.push(response)
  }
  return { type: 'txn', revision: now, succeeded, responses }
}
