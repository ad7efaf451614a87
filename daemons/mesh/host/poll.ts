// Port 2383, where members ask one another for their state. The firewall lets only the tunnel reach it.

import { once } from 'node:events'
import { errorCode } from '#lib/errors.ts'
import { ClientAgent, ClientError, type ClientResponse, request } from '#lib/http/host/client.ts'
import { HttpServer } from '#lib/http/host/server.ts'
import { fieldsIn } from '#lib/object.ts'
import { isAddress } from '../core/address.ts'
import type { PollOutcome } from '../core/effects.ts'
import { ANSWER_BYTES_MAX } from '../core/messages.ts'
import { POLL_PORT } from '../core/types.ts'
import { afterOf, LIMITS, reply, replyJson } from './http.ts'
import type { Wires } from './wires.ts'

const STRANGERS_MS_MAX = 5_000
const STRANGERS_BYTES_MAX = 64 * 1024
/**
 * A probe counts its timeout in steps, so that a stall of this process costs only one. A single timer would fire before
 * the reply is read, and a busy machine would take healthy peers for down.
 */
const PROBE_STEPS = 8

export interface PollAnswers {
  state(from: string, after: string): Promise<{ status: number; body: string }>
  /** Undefined if the asker is not a machine of the roster. */
  strangers(from: string): Promise<readonly string[] | undefined>
  log(line: string): void
}

/** `pollServer` returns the server of the port, which does not listen yet. */
export function pollServer(wires: Wires, answers: PollAnswers): HttpServer {
  return new HttpServer({
    limits: LIMITS,
    onError: error => answers.log(error.message),
    async onRequest({ method, path, query, peer }, response) {
      const from = wires.machineAt(peer?.address ?? '')
      if (method === 'GET' && path === '/v1/state') {
        const { status, body } = await answers.state(from, afterOf(query))
        reply(response, status, body)
      } else if (method === 'GET' && path === '/v1/strangers') {
        const strangers = await answers.strangers(from)
        if (strangers === undefined) reply(response, 403, '')
        else replyJson(response, { strangers })
      } else reply(response, 404, '')
    },
  })
}

/** The `Poller` asks other machines, and keeps a connection to each. */
export class Poller {
  readonly #agent = new ClientAgent()
  readonly #wires: Wires
  readonly #address: string

  /** @param address this machine's, the only source that the others accept */
  constructor(wires: Wires, address: string) {
    this.#wires = wires
    this.#address = address
    this.#agent.plain.createConnection = ({ host }) => wires.connect(host ?? '', POLL_PORT, address)
  }

  async poll({
    address,
    after,
    timeoutMs,
  }: {
    address: string
    after: string
    timeoutMs: number
  }): Promise<PollOutcome> {
    const answer = await this.#get(address, `/v1/state?after=${after}`, timeoutMs, ANSWER_BYTES_MAX)
    if (answer?.status === 200) return { kind: 'answer', body: answer.body.toString() }
    return { kind: answer?.status === 304 ? 'unchanged' : 'failed' }
  }

  /** Only connects. The other kernel answers for its daemon, however slow that is, and even if it is dead. */
  async probe({
    address,
    timeoutMs,
  }: {
    address: string
    timeoutMs: number
  }): Promise<'connected' | 'refused' | 'silent'> {
    const socket = this.#wires.connect(address, POLL_PORT, this.#address)
    const timeout = new AbortController()
    let steps = 0
    const timer = setInterval(() => {
      if (++steps === PROBE_STEPS) timeout.abort()
    }, timeoutMs / PROBE_STEPS)
    try {
      await once(socket, 'connect', { signal: timeout.signal })
      return 'connected'
    } catch (error) {
      return errorCode(error) === 'ECONNREFUSED' ? 'refused' : 'silent'
    } finally {
      clearInterval(timer)
      socket.destroy()
    }
  }

  /** Returns the strangers that a machine has seen, or undefined without a valid answer. */
  async strangers(address: string): Promise<string[] | undefined> {
    const answer = await this.#get(address, '/v1/strangers', STRANGERS_MS_MAX, STRANGERS_BYTES_MAX)
    if (answer?.status !== 200) return undefined
    const { strangers } = fieldsIn(answer.body.toString())
    return Array.isArray(strangers) && strangers.every(isAddress) ? strangers : undefined
  }

  close(): void {
    this.#agent.close()
  }

  async #get(
    address: string,
    path: string,
    timeoutMs: number,
    bodyBytesMax: number,
  ): Promise<ClientResponse | undefined> {
    try {
      return await request({
        url: `http://${address}:${POLL_PORT}${path}`,
        agent: this.#agent,
        timeoutMs,
        bodyBytesMax,
      })
    } catch (error) {
      if (error instanceof ClientError) return undefined
      throw error
    }
  }
}
