import { get } from 'node:http'
import { text } from 'node:stream/consumers'

const EACH_MS = 200
/** An emulated machine that starts containers answers late, but not this late. */
const ANSWER_MS_MAX = 20_000

/**
 * `Traffic` asks the given ports of the host's loopback in turn, and repeats no request. Only one is open at a time
 * until the first is answered, if the app `isNew`: a proxy would hold them all, and their burst would slow its start.
 */
export class Traffic {
  requests = 0
  /** When each failed request began. */
  readonly failedAt: number[] = []
  /** When each container first answered, by its host name. */
  readonly servedAt = new Map<string, number>()
  readonly #open = new Set<Promise<void>>()
  readonly #timer: NodeJS.Timeout

  constructor(ports: () => readonly number[], isNew = false) {
    this.#timer = setInterval(() => {
      if (isNew && this.servedAt.size === 0 && this.#open.size > 0) return
      const all = ports()
      const asked = this.#ask(all[this.requests++ % all.length]!).finally(() => this.#open.delete(asked))
      this.#open.add(asked)
    }, EACH_MS)
  }

  async end(): Promise<void> {
    clearInterval(this.#timer)
    await Promise.all(this.#open)
  }

  async #ask(port: number): Promise<void> {
    const beganAt = Date.now()
    const body = await new Promise<string>(resolve => {
      const options = { host: '127.0.0.1', port, agent: false, signal: AbortSignal.timeout(ANSWER_MS_MAX) }
      get(options, answer => text(answer).then(resolve, () => resolve(''))).on('error', () => resolve(''))
    })
    const name = /^v\d+ (\S+)\n$/.exec(body)?.[1]
    if (name === undefined) this.failedAt.push(beganAt)
    else if (!this.servedAt.has(name)) this.servedAt.set(name, Date.now())
  }
}
