import { setTimeout as sleep } from 'node:timers/promises'
import { ClientAgent } from '#lib/http/host/client.ts'
import { ignoredProxies } from '#lib/http/proxy.ts'
import { UpdateError, withCode } from '../../release/failure.ts'
import { describeBypass, joinFailures, Mishap } from '../mishap.ts'
import type { ByteRange, Source, Use } from '../source.ts'
import type { Settings } from '../update-conf.ts'
import { Meter } from './meter.ts'
import { WebMirror } from './mirror.ts'

/** A round asks each mirror once. A download is abandoned after this many for one request; the next check resumes it. */
const ROUNDS_MAX = 20
/** A check has nothing to lose, and gives up sooner. So does a download at a mirror that has never answered. */
const ROUNDS_OF_CHECK_MAX = 5
const PAUSE_MS_MAX = 60_000
/** The pauses of one request, with those that mirrors ask for, take at most this long together. */
const WAIT_MS_MAX = 20 * 60_000
const SILENCE_MS_MAX = 60_000
/** When one mirror has given a document, the others have this long to give a newer one. */
const GRACE_MS = 10_000
/** The journal gets at most this many lines about mirrors in one check. */
const WARNINGS_MAX = 20

/** `Pause` waits for a given time. Tests supply their own to control the clock. */
export type Pause = (ms: number) => Promise<unknown>

export interface WebOptions {
  /** `warn` gets a line for trouble that did not stop the work. */
  warn?: (line: string) => void
  /** The proxy variables; by default those of the process. */
  environment?: NodeJS.ProcessEnv
  /** Tests use shorter timeouts. */
  silenceMs?: number
  graceMs?: number
}

/** The last failure of each mirror at one request. */
type Failures = Map<WebMirror, UpdateError>

/**
 * `WebSource` reads releases from the configured mirrors, as docs/releases.md, "Several mirrors" describes. All requests
 * share one proxy, login and rate limit.
 */
export class WebSource implements Source {
  readonly #mirrors: readonly WebMirror[]
  /** The mirrors in the order in which they are asked. One that fails goes to the end. */
  readonly #queue: Set<WebMirror>
  readonly #agent: ClientAgent
  readonly #meter: Meter
  readonly #closed = new AbortController()
  readonly #signal: AbortSignal
  readonly #options: WebOptions
  readonly #warned = new Set<unknown>()

  /** @throws UpdateError for an invalid proxy */
  constructor(settings: Settings, stop: AbortSignal, wait?: Pause, options: WebOptions = {}) {
    const { environment = process.env, silenceMs = SILENCE_MS_MAX } = options
    const signal = AbortSignal.any([stop, this.#closed.signal])
    const agent = withCode('transfer', () => new ClientAgent({ proxyEnvironment: environment }))
    // The next attempt notices an abort.
    const meter = new Meter(settings.rate, wait ?? (ms => sleep(ms, undefined, { signal }).catch(() => {})))
    const line = { settings, agent, meter, signal, silenceMs, warn: (text: string) => this.#warn(text, text) }
    this.#mirrors = settings.mirrors.map(base => new WebMirror(base, line))
    this.#queue = new Set(this.#mirrors)
    this.#agent = agent
    this.#meter = meter
    this.#signal = signal
    this.#options = options
    for (const text of ignoredProxies(environment)) line.warn(text)
  }

  get name(): string {
    return this.#ranked()[0]!.name
  }

  get fetched(): number {
    return this.#meter.fetched
  }

  get date(): number | undefined {
    return this.#ranked()[0]!.date
  }

  /** `close` also ends the retries of ranges that were read ahead. */
  close(): void {
    this.#closed.abort()
    for (const mirror of this.#mirrors) mirror.close()
    this.#agent.close()
  }

  async read(path: string, bytesMax: number, options?: { isOptional: boolean }): Promise<Buffer | undefined> {
    return await this.any(mirror => mirror.read(path, bytesMax, options))
  }

  async range(path: string, range: ByteRange): Promise<Buffer> {
    return await this.any(mirror => mirror.range(path, range))
  }

  async any<T>(use: Use<T>): Promise<T> {
    const roundsMax = (mirror: WebMirror): number => (mirror.hasAnswered ? ROUNDS_MAX : ROUNDS_OF_CHECK_MAX)
    const results = await this.#withRetries(roundsMax, async (mirrors, failures) => {
      let lacking: T[] = []
      for (const mirror of mirrors) {
        // An optional file is not worth a timeout.
        if (mirror.isDown && lacking.length > 0) continue
        const found = await this.#try(mirror, use, failures)
        if (found[0] !== undefined) return found
        if (found.length > 0) lacking = found
      }
      return lacking
    })
    return results[0]!
  }

  async each<T>(use: Use<T>): Promise<T[]> {
    return await this.#withRetries(
      () => ROUNDS_OF_CHECK_MAX,
      async (mirrors, failures) => {
        const asked = this.#mirrors.filter(mirror => mirrors.includes(mirror))
        const down = asked.filter(({ isDown }) => isDown)
        const found = await this.#together(
          asked.filter(({ isDown }) => !isDown),
          use,
          failures,
        )
        return found.length > 0 ? found : await this.#together(down, use, failures)
      },
    )
  }

  /** `#withRetries` runs rounds until one has a result. Only transient failures are retried. */
  async #withRetries<T>(
    roundsMax: (mirror: WebMirror) => number,
    play: (mirrors: WebMirror[], failures: Failures) => Promise<T[]>,
  ): Promise<T[]> {
    const failures: Failures = new Map()
    let mirrors = this.#ranked()
    let waitedMs = 0
    for (let round = 1; ; round++) {
      const results = await play(mirrors, failures)
      if (results.length > 0) {
        for (const [mirror, failure] of failures) this.#warn(mirror, describeBypass(failure))
        return results
      }
      mirrors = this.#ranked().filter(one => failures.get(one) instanceof Mishap && round < roundsMax(one))
      const backoffMs = Math.min(PAUSE_MS_MAX, 1000 * 2 ** (round - 1)) * (0.75 + Math.random() / 2)
      const restMs = Math.min(...mirrors.map(({ rest }) => (rest?.until ?? 0) - this.#meter.now))
      // Machines that were all sent away for the same time must not all come back at once.
      const waitMs = Math.max(0, restMs) + backoffMs
      waitedMs += waitMs
      if (mirrors.length === 0 || waitedMs > WAIT_MS_MAX)
        throw joinFailures(
          this.#mirrors.flatMap(mirror => failures.get(mirror) ?? []),
          round,
        )
      await this.#meter.pause(waitMs)
    }
  }

  async #together<T>(mirrors: readonly WebMirror[], use: Use<T>, failures: Failures): Promise<T[]> {
    const { graceMs = GRACE_MS } = this.#options
    const pending = new Set(mirrors)
    const cut = (): void => {
      for (const mirror of pending) mirror.cut(`no answer within ${graceMs / 1000} s of another mirror's`)
    }
    let timer: NodeJS.Timeout | undefined
    const asking = mirrors.map(async mirror => {
      const found = await this.#try(mirror, use, failures)
      pending.delete(mirror)
      if (found.length > 0) timer ??= setTimeout(cut, graceMs).unref()
      return found
    })
    return (await Promise.all(asking).finally(() => clearTimeout(timer))).flat()
  }

  /** `#try` asks one mirror once, and returns its result in a list, which is empty after a failure. */
  async #try<T>(mirror: WebMirror, use: Use<T>, failures: Failures): Promise<T[]> {
    try {
      if (mirror.rest !== undefined && mirror.rest.until > this.#meter.now) throw mirror.rest.failure
      const result = await use(mirror)
      failures.delete(mirror)
      return [result]
    } catch (error) {
      if (!(error instanceof UpdateError)) throw error
      if (this.#signal.aborted) throw new UpdateError('transfer', `${mirror.name}: the request was cancelled`)
      failures.set(mirror, error)
      this.#queue.delete(mirror)
      this.#queue.add(mirror)
      return []
    }
  }

  #ranked(): WebMirror[] {
    return [...this.#queue].sort((a, b) => Number(a.isDown) - Number(b.isDown))
  }

  /** `#warn` says one line for each subject. */
  #warn(subject: unknown, line: string): void {
    if (this.#warned.has(subject) || this.#warned.size >= WARNINGS_MAX) return
    this.#warned.add(subject)
    this.#options.warn?.(line)
  }
}
