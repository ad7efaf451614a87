import { UserError } from '#lib/errors.ts'
import type { ErrorBody, Page } from '#lib/fleet/shapes.ts'
import { thisMachine } from '#lib/host/machine-id.ts'
import { ClientAgent, ClientError, type LineResponse, openLines, request } from '#lib/http/host/client.ts'

const ROOT = 'http://fleet/fleet/v1'
/** fleetd waits up to 25 s for its own writes, and its socket may have to start it first. */
const REQUEST_MS_MAX = 60_000
/** The stream of events has a heartbeat every 15 s. */
const SILENCE_MS_MAX = 60_000
const SOCKETS_MAX = 8

/** `FleetApi` sends requests to this machine's fleetd (docs/fleet-api.md). Each rejects with a `UserError`. */
export class FleetApi {
  readonly #socketPath: string
  readonly #agent = new ClientAgent({ socketsMax: SOCKETS_MAX })

  constructor(socketPath: string) {
    this.#socketPath = socketPath
  }

  /** Returns undefined for an answer without a body, and for the deletion of something that is gone. */
  async ask<T>(method: string, path: string, body?: unknown): Promise<T> {
    const content =
      body === undefined
        ? {}
        : { body: JSON.stringify(body), headers: { 'Content-Type': 'application/json' } }
    const where = { url: ROOT + path, socketPath: this.#socketPath, agent: this.#agent }
    const answer = await request({ ...where, method, ...content, timeoutMs: REQUEST_MS_MAX }).catch(silent)
    if (method === 'DELETE' && answer.status === 404) return undefined as T
    const value = answer.body.length === 0 ? undefined : JSON.parse(answer.body.toString())
    if (answer.status < 300) return value
    throw new UserError(
      `fleet: ${(value as ErrorBody | undefined)?.error.message || `status ${answer.status}`}`,
    )
  }

  /** Reads all pages of a listing. */
  async pages(path: string): Promise<Page[]> {
    const pages = [await this.ask<Page>('GET', path)]
    for (let token = pages[0]!.nextPageToken; token !== undefined; token = pages.at(-1)!.nextPageToken)
      pages.push(await this.ask<Page>('GET', `${path}?nextPageToken=${encodeURIComponent(token)}`))
    return pages
  }

  /** Opens the stream of events. Its status is not 200 while fleet has no etcd. */
  async events(signal: AbortSignal): Promise<LineResponse> {
    const where = { url: `${ROOT}/events`, socketPath: this.#socketPath }
    return await openLines({ ...where, silenceMs: SILENCE_MS_MAX, signal }).catch(silent)
  }

  close(): void {
    this.#agent.close()
  }
}

function silent(error: unknown): never {
  if (!(error instanceof ClientError)) throw error
  throw new UserError(
    `fleet does not answer: ${error.message}`,
    `see fleetctl ssh ${thisMachine()} systemctl status fleet`,
  )
}
