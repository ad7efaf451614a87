import type { RestartBody, RestartWorkBody, ServingBody } from '#lib/apps/drain/shapes.ts'
import { APPS_UNIT } from '#lib/apps/names.ts'
import { APPD_SOCKET } from '#lib/apps/shapes.ts'
import { UserError } from '#lib/errors.ts'
import { isThere, readIfThere } from '#lib/host/files.ts'
import { ClientError, request } from '#lib/http/host/client.ts'
import { fieldsIn } from '#lib/object.ts'
import type { Apps } from '../core/apps.ts'
import { textOf } from '../core/failure.ts'

/** appd may have to start first, on a slow machine. */
const ANSWER_MS_MAX = 90_000
/** systemd gives the proxy 270 s to stop. */
const LEAVE_MS_MAX = 300_000

/** `LocalApps` asks this machine's appd. */
export class LocalApps implements Apps {
  readonly #root: string

  /** @param root goes before each path, for tests */
  constructor(root = '') {
    this.#root = root
  }

  async areDeployed(): Promise<boolean> {
    const active = await readIfThere(`${this.#root}/run/fleet/active`)
    return `${active}`.split('\n').includes(APPS_UNIT) && (await isThere(this.#root + APPD_SOCKET))
  }

  async serving(): Promise<ServingBody | undefined> {
    return (await isThere(this.#root + APPD_SOCKET)) ? await this.#ask('GET', '/v1/serving') : undefined
  }

  async work(): Promise<string[]> {
    return (await this.#ask<RestartWorkBody>('GET', '/v1/restart/work')).work
  }

  async drain(): Promise<string> {
    return (await this.#ask<RestartBody>('POST', '/v1/restart/drain')).waiting
  }

  async leave(): Promise<void> {
    await this.#ask('POST', '/v1/restart/leave', LEAVE_MS_MAX)
  }

  async stay(): Promise<void> {
    await this.#ask('DELETE', '/v1/restart')
  }

  /** Of an answer in lines, only the last counts. */
  async #ask<T>(method: string, path: string, timeoutMs = ANSWER_MS_MAX): Promise<T> {
    const target = { url: `http://appd${path}`, socketPath: this.#root + APPD_SOCKET, method, timeoutMs }
    const { status, body } = await request(target).catch(error => {
      throw error instanceof ClientError ? new UserError(`appd does not answer: ${error.message}`) : error
    })
    const answer = fieldsIn(body.toString().trim().split('\n').at(-1)!)
    if (status === 200 && answer.error === undefined) return answer as T
    throw new UserError(
      `appd: ${textOf((answer.error as { message?: unknown })?.message) || `status ${status}`}`,
    )
  }
}
