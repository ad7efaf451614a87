import { once } from 'node:events'
import { request } from 'node:http'
import { request as requestTls } from 'node:https'
import { text } from 'node:stream/consumers'
import type { Balancer } from './balancer.ts'

/** It is above the time for which an emulated machine's proxy holds a request. */
const ANSWER_MS_MAX = 480_000

export interface Asked {
  number: number
  beganAt: number
  endedAt: number
  /** 0 if there was no answer. */
  status: number
  /** The body, or why there was no answer. */
  body: string
  retryAfter?: string | undefined
}

export interface Question {
  url: string
  eachMs: number
  ca?: string
  headers?: Record<string, string>
  /** With it, the request is a POST. */
  bodyOf?(number: number): string
}

/** `Traffic` sends steady requests through the balancer. Each has its own connection, and none is repeated. */
export class Traffic {
  readonly #asked: Promise<Asked>[] = []
  readonly #timer: NodeJS.Timeout

  constructor(balancer: Balancer, question: Question) {
    this.#timer = setInterval(
      () => this.#asked.push(ask(balancer, question, this.#asked.length)),
      question.eachMs,
    ).unref()
  }

  /** Returns all requests, when the last has ended. */
  async end(): Promise<Asked[]> {
    clearInterval(this.#timer)
    return await Promise.all(this.#asked)
  }
}

async function ask(
  { ports }: Balancer,
  { url, ca, headers, bodyOf }: Question,
  number: number,
): Promise<Asked> {
  const { protocol, hostname, pathname: path } = new URL(url)
  const isTls = protocol === 'https:'
  const beganAt = Date.now()
  const options = {
    ...{ host: '127.0.0.1', port: ports[isTls ? 443 : 80], path, servername: hostname, ca, agent: false },
    method: bodyOf === undefined ? 'GET' : 'POST',
    headers: { host: hostname, ...headers },
    signal: AbortSignal.timeout(ANSWER_MS_MAX),
  }
  try {
    const [answer] = await once((isTls ? requestTls : request)(options).end(bodyOf?.(number)), 'response')
    const { statusCode: status, headers } = answer
    return {
      number,
      beganAt,
      status,
      body: await text(answer),
      retryAfter: headers['retry-after'],
      endedAt: Date.now(),
    }
  } catch (error) {
    return { number, beganAt, status: 0, body: `${error}`, endedAt: Date.now() }
  }
}

/** `failuresOf` describes the requests that did not succeed. */
export function failuresOf(asked: readonly Asked[]): string[] {
  return asked
    .filter(({ status }) => status < 200 || status > 299)
    .map(
      ({ beganAt, endedAt, status, body }) =>
        `${new Date(beganAt).toISOString()} ${status} after ${endedAt - beganAt} ms: ${body.slice(0, 100)}`,
    )
}

/** `summaryOf` sums requests up. */
export function summaryOf(asked: readonly Asked[]): string {
  const longestMs = Math.max(...asked.map(({ beganAt, endedAt }) => endedAt - beganAt))
  return `${asked.length} requests, ${failuresOf(asked).length} failed; the longest took ${(longestMs / 1000).toFixed(1)} s`
}
