import { quantile } from '../../results.ts'
import type { Requests } from '../requests.ts'
import type { Listener, Session } from '../session.ts'
import { Connections } from './connections.ts'

/** `Shape` says how many calls are under way: `depth` on each connection. */
export interface Shape {
  connections: number
  depth: number
}

/** `Calls` holds the results of one load. */
export interface Calls {
  count: number
  perSecond: number
  p50Ms: number
  p99Ms: number
  /** The processor time of this process by the load's duration. Near 1, the generator has set the pace. */
  generatorShare: number
}

const CONNECT_TIMEOUT_MS = 20_000
/** The answers may take this much longer than the load was meant to last. */
const ANSWER_TIMEOUT_MS = 120_000

/**
 * `runCalls` answers each answer with the next call, for some seconds or until it has made a number of calls.
 *
 * @throws Error when a single call fails
 */
export async function runCalls(
  url: string,
  requests: Requests,
  shape: Shape,
  { seconds, count }: { seconds?: number; count?: number },
): Promise<Calls> {
  using connections = new Connections(url, requests.path)
  const load = new Load(requests, count ?? Number.POSITIVE_INFINITY)
  const callers = Array.from({ length: shape.connections }, () => new Caller(load))
  const opened = await connections.open(callers, CONNECT_TIMEOUT_MS)
  const [usage, started] = [process.cpuUsage(), performance.now()]
  if (seconds !== undefined) load.endsAt = started + seconds * 1000
  for (const [at, { session, flush }] of opened.entries()) {
    callers[at]!.begin(session, shape.depth)
    flush()
  }
  await connections.wait('the answers', (seconds ?? 0) * 1000 + ANSWER_TIMEOUT_MS, load.done.promise)
  const ms = performance.now() - started
  const { user, system } = process.cpuUsage(usage)
  return {
    count: load.times.length,
    perSecond: (load.times.length * 1000) / ms,
    p50Ms: quantile(load.times, 0.5),
    p99Ms: quantile(load.times, 0.99),
    generatorShare: (user + system) / 1000 / ms,
  }
}

/** `Load` is the state that the connections share. */
class Load {
  readonly requests: Requests
  readonly times: number[] = []
  readonly done = Promise.withResolvers<void>()
  readonly #countMax: number
  endsAt = Number.POSITIVE_INFINITY
  #sent = 0

  constructor(requests: Requests, countMax: number) {
    this.requests = requests
    this.#countMax = countMax
  }

  /** `next` returns the next request, or undefined when the load is over. */
  next(now: number): Buffer | undefined {
    const { frames } = this.requests
    if (now < this.endsAt && this.#sent < this.#countMax) return frames[this.#sent++ % frames.length]
    if (this.times.length === this.#sent) this.done.resolve()
    return undefined
  }
}

class Caller implements Listener {
  readonly #load: Load
  readonly #calls = new Map<number, { sentAt: number; answerBytes: number }>()
  #session!: Session

  constructor(load: Load) {
    this.#load = load
  }

  begin(session: Session, depth: number): void {
    this.#session = session
    for (let begun = 0; begun < depth; begun++) this.#call(performance.now())
  }

  onData(stream: number, _bytes: Buffer, start: number, end: number): void {
    this.#calls.get(stream)!.answerBytes += end - start
  }

  onEnd(stream: number): void {
    const { sentAt, answerBytes } = this.#calls.get(stream)!
    if (answerBytes < this.#load.requests.answerBytesMin)
      throw new Error(`an answer has only ${answerBytes} bytes`)
    this.#calls.delete(stream)
    const now = performance.now()
    this.#load.times.push(now - sentAt)
    this.#call(now)
  }

  #call(now: number): void {
    const request = this.#load.next(now)
    if (request === undefined) return
    const stream = this.#session.open()
    this.#session.send(stream, request)
    this.#calls.set(stream, { sentAt: now, answerBytes: 0 })
  }
}
