import { connect, type Socket } from 'node:net'
import { UserError } from '#lib/errors.ts'
import { readIfThere } from '#lib/host/files.ts'
import { ClientAgent, ClientError, type LineResponse, openLines, request } from '#lib/http/host/client.ts'
import { printable } from '#lib/printable.ts'
import { outputOf, type Tool } from '../../kernel/host/tool.ts'
import { fieldsIn } from '../json.ts'

const API = 'http://docker/v1.44'
const ANSWER_MS_MAX = 30_000
const FILTERS = JSON.stringify({
  type: ['container', 'network'],
  event: 'start die destroy pause unpause rename health_status create connect disconnect'.split(' '),
})

/**
 * `DockerApi` asks Docker, and never starts it. The socket is systemd's, which starts Docker for any connection that no
 * dockerd takes. A dockerd that is stopping takes none, though it lives and sends events until its containers have
 * ended. So one connection is kept, and systemd is asked before each new one.
 */
export class DockerApi {
  readonly #root: string
  readonly #tool: Tool
  readonly #signal: AbortSignal
  readonly #socketPath: string
  readonly #agent = new ClientAgent({ socketsMax: 1 })

  /** @param signal ends all requests */
  constructor(root: string, tool: Tool, signal: AbortSignal) {
    this.#root = root
    this.#tool = tool
    this.#signal = signal
    this.#socketPath = `${root}/run/docker.sock`
    // The pool replaces a connection that has just closed by itself, so a check before the request would miss that.
    this.#agent.plain.createConnection = (_options, done) => {
      this.#connect().then(socket => done?.(null, socket), done as (error: Error) => void)
      return undefined
    }
    signal.addEventListener('abort', () => this.#agent.close())
  }

  /** Returns the events from now on, or undefined if Docker does not run yet. */
  async events(): Promise<LineResponse | undefined> {
    const state = await this.#state()
    if (state === 'off') return undefined
    const url = `${API}/events?filters=${encodeURIComponent(FILTERS)}`
    const events = await openLines({
      url,
      socketPath: this.#socketPath,
      timeoutMs: ANSWER_MS_MAX,
      signal: this.#signal,
    }).catch(error => {
      // dockerd answers only when it has restored its containers, which can take minutes.
      if (state === 'starting' && error instanceof ClientError) return undefined
      throw error
    })
    if (events === undefined || events.status === 200) return events
    events.close()
    throw new UserError(`Docker answered ${events.status} for its events`)
  }

  /** Returns the JSON at a path, or undefined for 404. The caller waits for one answer before it asks again. */
  async get(path: string): Promise<unknown> {
    const { status, body } = await request({
      url: API + path,
      socketPath: this.#socketPath,
      agent: this.#agent,
      timeoutMs: ANSWER_MS_MAX,
      signal: this.#signal,
    })
    if (status === 200) return JSON.parse(body.toString())
    if (status === 404) return undefined
    throw new UserError(`Docker answered ${status}: ${printable(String(fieldsIn(body.toString()).message))}`)
  }

  async #connect(): Promise<Socket> {
    if ((await this.#state()) === 'off') throw new UserError('Docker is not running')
    this.#signal.throwIfAborted()
    return connect(this.#socketPath)
  }

  /** A Docker that is `off` takes no connection. */
  async #state(): Promise<'off' | 'starting' | 'on'> {
    if (!(await this.#isAlive())) return 'off'
    const state = await outputOf(this.#tool, 'systemctl', ['show', '-P', 'ActiveState', 'docker.service'])
    // The stop may have ended while systemd was asked.
    if (state.trim() === 'deactivating' || !(await this.#isAlive())) return 'off'
    return state.trim() === 'activating' ? 'starting' : 'on'
  }

  /** A dockerd that was killed leaves its file, and another process may have the number by now. */
  async #isAlive(): Promise<boolean> {
    const pid = Number((await readIfThere(`${this.#root}/run/docker.pid`))?.toString())
    return pid > 0 && (await readIfThere(`${this.#root}/proc/${pid}/comm`))?.toString() === 'dockerd\n'
  }
}
