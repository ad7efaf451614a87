import { setTimeout as pause } from 'node:timers/promises'
import { ClientAgent, ClientError, request } from '#lib/http/host/client.ts'
import type { Happening } from '../api.ts'
import { chatLine } from '../chat.ts'
import { lineOf } from './database.ts'

const WAITING_MAX = 100
const TRIES_MAX = 4
const TIMEOUT_MS = 10_000
const PAUSE_MS = 2000

/** `Hook` posts roll-out events to a web hook, each as a `Happening`. Chat servers display its `text`. */
export class Hook {
  readonly #url: string
  readonly #log: (line: string) => void
  readonly #agent = new ClientAgent({ proxyEnvironment: process.env })
  readonly #waiting: Happening[] = []
  readonly #ended = new AbortController()
  #isSending = false

  constructor(url: string, log: (line: string) => void) {
    this.#url = url
    this.#log = log
  }

  tell(event: Happening): void {
    const happening = { ...event, text: chatLine(event) }
    if (this.#waiting.length >= WAITING_MAX) {
      this.#log(`web hook: ${WAITING_MAX} messages wait; left out: ${happening.text}`)
      return
    }
    this.#waiting.push(happening)
    if (!this.#isSending) void this.#send()
  }

  close(): void {
    this.#ended.abort()
    this.#agent.close()
  }

  async #send(): Promise<void> {
    this.#isSending = true
    for (let next = this.#waiting.shift(); next !== undefined; next = this.#waiting.shift()) {
      const problem = await this.#insist(JSON.stringify(next)).catch(lineOf)
      if (this.#ended.signal.aborted) return
      if (problem !== undefined) this.#log(`web hook: ${problem}; left out: ${next.text}`)
    }
    this.#isSending = false
  }

  async #insist(body: string): Promise<string | undefined> {
    let problem: string | undefined
    for (let count = 0; count < TRIES_MAX && !this.#ended.signal.aborted; count++) {
      if (count > 0) await pause(PAUSE_MS * count, undefined, { signal: this.#ended.signal }).catch(() => {})
      problem = await this.#post(body)
      if (problem === undefined) return undefined
    }
    return problem
  }

  async #post(body: string): Promise<string | undefined> {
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
      return status >= 200 && status < 300 ? undefined : `the server answered ${status}`
    } catch (error) {
      if (!(error instanceof ClientError)) throw error
      return error.message
    }
  }
}
