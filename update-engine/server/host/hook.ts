import { setTimeout as pause } from 'node:timers/promises'
import { ClientAgent, ClientError, request } from '#lib/http/host/client.ts'
import type { Happening } from '../api.ts'
import { chatLine } from '../chat.ts'
import { lineOf } from './database.ts'

const WAITING_MAX = 100
/** The pauses double, so a message outlasts about 17 minutes of outage. A stall is told only once. */
const TRIES_MAX = 10
const TIMEOUT_MS = 10_000
const PAUSE_MS = 2000
/** The only 4xx statuses that are worth a retry: timeout and rate limit. */
const TRANSIENT = [408, 429]

interface Problem {
  text: string
  isFinal: boolean
}

/** `Hook` posts roll-out events to a web hook, each as a `Happening`. Chat servers display its `text`. */
export class Hook {
  readonly #url: string
  readonly #log: (line: string) => void
  readonly #agent = new ClientAgent({ proxyEnvironment: process.env })
  readonly #waiting: Happening[] = []
  readonly #ended = new AbortController()
  readonly #pauseMs: number
  #sending: Happening | undefined

  constructor(url: string, log: (line: string) => void, pauseMs = PAUSE_MS) {
    this.#pauseMs = pauseMs
    this.#url = url
    this.#log = log
  }

  tell(event: Happening): void {
    const happening = { ...event, text: chatLine(event) }
    if (this.#waiting.length >= WAITING_MAX) {
      this.#log(`web hook: ${WAITING_MAX} messages are queued; dropped: ${happening.text}`)
      return
    }
    this.#waiting.push(happening)
    if (this.#sending === undefined) void this.#send()
  }

  close(): void {
    const unsent = [this.#sending ?? [], this.#waiting.splice(0)].flat()
    for (const { text } of unsent) this.#log(`web hook: the server is stopping; dropped: ${text}`)
    this.#sending = undefined
    this.#ended.abort()
    this.#agent.close()
  }

  async #send(): Promise<void> {
    for (let next = this.#waiting.shift(); next !== undefined; next = this.#waiting.shift()) {
      this.#sending = next
      const problem = await this.#postWithRetries(JSON.stringify(next)).catch(lineOf)
      if (this.#ended.signal.aborted) return
      if (problem !== undefined) this.#log(`web hook: ${problem}; dropped: ${next.text}`)
    }
    this.#sending = undefined
  }

  async #postWithRetries(body: string): Promise<string | undefined> {
    let problem: Problem | undefined
    for (let count = 0; count < TRIES_MAX; count++) {
      if (count > 0)
        await pause(this.#pauseMs * 2 ** (count - 1), undefined, { signal: this.#ended.signal }).catch(
          () => {},
        )
      if (this.#ended.signal.aborted) break
      problem = await this.#post(body)
      if (problem === undefined || problem.isFinal) break
    }
    return problem?.text
  }

  async #post(body: string): Promise<Problem | undefined> {
    try {
      const headers = { 'Content-Type': 'application/json' }
      const options = {
        url: this.#url,
        method: 'POST',
        headers,
        body,
        agent: this.#agent,
        timeoutMs: TIMEOUT_MS,
      }
      const { status } = await request(options)
      if (status >= 200 && status < 300) return undefined
      return { text: `the server answered ${status}`, isFinal: status < 500 && !TRANSIENT.includes(status) }
    } catch (error) {
      if (!(error instanceof ClientError)) throw error
      return { text: error.message, isFinal: false }
    }
  }
}
