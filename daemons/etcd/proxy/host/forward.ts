import { request as ask, type ClientAgent, type ClientError } from '#lib/http/host/client.ts'
import type { Request } from '#lib/http/request.ts'
import type { Response } from '#lib/http/response.ts'
import { certificateFault } from '#lib/tls/fault.ts'
import type { Config } from '../../config/config.ts'
import type { Director, Endpoint } from '../director.ts'
import { Attempt } from './attempt.ts'
import { Pulse } from './pulse.ts'

/** The timeout for `/version`, which a member answers without the others. */
const SIGN_OF_LIFE_MS_MAX = 3_000
const UNREACHABLE = new Set(['ECONNREFUSED', 'EHOSTUNREACH', 'EHOSTDOWN', 'ENETUNREACH', 'ETIMEDOUT'])

/** Passes requests on to members, one after the other until one is reached, and their answers back piece by piece. */
export class Forwarder {
  readonly pulse: Pulse
  readonly #director: Director
  readonly #agent: ClientAgent
  readonly #config: Config
  readonly #log: (line: string) => void

  constructor(director: Director, agent: ClientAgent, config: Config, log: (line: string) => void) {
    this.#director = director
    this.#agent = agent
    this.#config = config
    this.#log = log
    this.pulse = new Pulse({
      ask: url => probe(url, agent),
      isKnown: endpoint => director.has(endpoint),
      failed: endpoint => director.failed(endpoint, performance.now()),
      answered: endpoint => director.answered(endpoint),
    })
  }

  /** `forward` answers the request exactly once. */
  forward(request: Request, response: Response): void {
    const nowMs = performance.now()
    const fine = this.#director.turn(nowMs)
    const attempt = new Attempt(request, response, [...fine, ...this.#director.reserve(nowMs)], {
      isLastResort: fine.length === 0,
      answered: endpoint => this.#director.answered(endpoint),
      agent: this.#agent,
      config: this.#config,
      pulse: this.pulse,
      failed: (endpoint, error) => this.#failed(endpoint, error),
    })
    response.onClose = () => attempt.cancel()
    attempt.next()
  }

  /** `close` stops probing the members. */
  close(): void {
    this.pulse.close()
  }

  #failed(endpoint: Endpoint, error: Error): void {
    this.#director.failed(endpoint, performance.now())
    this.#log(`failed to direct request to ${endpoint.url}: ${certificateFault(error) ?? error.message}`)
  }
}

/**
 * `probe` rejects if a member is silent or out of reach. A member that only turns a new connection away, because it is
 * full or refuses a certificate, still serves the watches that it holds.
 */
async function probe(url: string, agent: ClientAgent): Promise<void> {
  await ask({ url: `${url}/version`, timeoutMs: SIGN_OF_LIFE_MS_MAX, agent }).catch((error: ClientError) => {
    if (error.kind === 'timeout' || UNREACHABLE.has(error.code ?? '')) throw error
  })
}
