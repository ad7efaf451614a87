import { UserError } from '#lib/errors.ts'
import { thisMachine } from '#lib/host/machine-id.ts'
import { ClientError, request } from '#lib/http/host/client.ts'
import { SiteAway } from '../../world.ts'
import type { Listing } from '../addresses.ts'

const ANSWER_MS_MAX = 60_000

/** `Mesh` asks this machine's meshd. A call rejects with a `UserError`, or with `SiteAway`, after which appctl asks again. */
export class Mesh {
  readonly #socketPath: string

  constructor(socketPath: string) {
    this.#socketPath = socketPath
  }

  /**
   * Returns when every machine that is up has heard of it. Such a drain only holds a starting container back: its name
   * still leads to it while it has no healthy instance. Without `isStarting` it does not.
   *
   * `filter` takes an ID, and returns when this machine's kernel keeps that container within its Compose networks.
   */
  async set(kind: 'drain' | 'undrain' | 'filter', container: string, isStarting = true): Promise<void> {
    await this.#ask('/v1/commands', {
      method: 'POST',
      body: JSON.stringify({ kind, container, isStarting }),
    })
  }

  /** Names the members that are down. Fleet forgets such a machine, but the mesh keeps it until it is removed. */
  async unreachable(): Promise<string[]> {
    const { status } = await this.#ask<{ status: { lines: { name: string | null; state: string }[] } }>(
      '/v1/commands',
      { method: 'POST', body: JSON.stringify({ kind: 'status' }) },
    )
    return status.lines.flatMap(({ name, state }) => (state === 'down' ? (name ?? []) : []))
  }

  /** Waits a while for a listing other than `after`. */
  instances(after: string, signal: AbortSignal): Promise<Listing> {
    return this.#ask(`/v1/instances${after === '' ? '' : `?after=${encodeURIComponent(after)}`}`, { signal })
  }

  async #ask<T>(path: string, more: object): Promise<T> {
    const where = { url: `http://meshd${path}`, socketPath: this.#socketPath, timeoutMs: ANSWER_MS_MAX }
    const { status, body } = await request({ ...where, ...more }).catch(error => {
      if (!(error instanceof ClientError)) throw error
      throw new SiteAway(
        `meshd does not answer (${error.message}); see fleetctl ssh ${thisMachine()} systemctl status mesh`,
      )
    })
    if (status !== 200) throw new UserError(`meshd refuses: ${body.toString().trim()}`)
    return JSON.parse(body.toString())
  }
}
