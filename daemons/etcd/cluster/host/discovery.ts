import { setTimeout as pause } from 'node:timers/promises'
import { UserError } from '#lib/errors.ts'
import { encodeForm } from '#lib/etcd/url.ts'
import { ClientError, type ClientOptions, request } from '#lib/http/host/client.ts'
import { jsonIn } from '#lib/object.ts'
import { CERTIFICATE_HINT } from '#lib/tls/fault.ts'
import type { MemberId } from '../../raft/types.ts'
import { judgeToken, parseTokenUrl, type Registration, readSize, type TokenStand } from '../token.ts'

const ANSWER_TIMEOUT_MS = 5_000
/** A watch is restarted after this much silence, because the network may have dropped it. */
const WATCH_TIMEOUT_MS = 300_000
const BODY_BYTES_MAX = 1024 * 1024
/** The retry delay doubles up to the 8th try, then stays constant. */
const RETRY_MS = 2_000
const RETRY_DOUBLINGS_MAX = 7

export interface DiscoveryOptions {
  url: string
  id: MemberId
  /** `name=url,name=url`. */
  value: string
  /** An earlier start of this very data directory may have registered already. */
  mayBeRegistered: boolean
  /** Called before it registers; durable when it resolves. */
  beforeRegister(): Promise<void>
  log(line: string): void
  signal?: AbortSignal | undefined
  /** Tests override the retry delay. */
  retryMs?: number
}

/** `Discovered` is the final state of the token. */
export type Discovered = Extract<TokenStand, { kind: 'complete' | 'full' }>

/**
 * `discoverCluster` registers a member under a token and waits for the others (docs/protocols/etcd.md, "Discovery"). It
 * tries failed connections again for ever.
 *
 * @throws UserError when the token or the server's certificate is invalid, with what to do about it
 */
export async function discoverCluster(options: DiscoveryOptions): Promise<Discovered> {
  return await new Discovery(options).run()
}

/**
 * `readToken` reads the registrations under a token without registering. Proxies use it.
 *
 * @throws UserError when the token is invalid
 */
export async function readToken(
  options: Omit<DiscoveryOptions, 'id' | 'value' | 'mayBeRegistered' | 'beforeRegister'>,
): Promise<readonly Registration[]> {
  const discovery = new Discovery({
    ...options,
    id: '',
    value: '',
    mayBeRegistered: false,
    beforeRegister: async () => {},
  })
  return await discovery.waitForAll()
}

interface KeysAnswer {
  errorCode?: number
  message?: string
  cause?: string
  index?: number
  node?: KeysNode
}

interface KeysNode {
  key?: string
  value?: string
  nodes?: KeysNode[]
  createdIndex?: number
}

class Discovery {
  readonly #options: DiscoveryOptions
  readonly #origin: string
  readonly #path: string
  #failures = 0

  constructor(options: DiscoveryOptions) {
    this.#options = options
    const { origin, path } = parseTokenUrl(options.url)
    this.#origin = origin
    this.#path = path
  }

  async run(): Promise<Discovered> {
    const { id, value, log, mayBeRegistered } = this.#options
    let { stand } = await this.#readToken()
    if (stand.kind === 'full') return stand
    const wasThere = stand.found.some(registration => registration.id === id)
    if (wasThere && !mayBeRegistered)
      throw new UserError(
        `discovery: found duplicate id (${id} is registered under ${this.#options.url} already, and this data directory is empty)`,
        'a token can bootstrap only one cluster: make a new one for a new cluster; if this member lost its disk, start it with --rejoin and --initial-cluster instead',
      )
    if (!wasThere) {
      await this.#options.beforeRegister()
      await this.#register(value)
    }
    for (;;) {
      const { stand: now, index, size } = await this.#readToken()
      stand = now
      if (stand.kind !== 'open') return stand
      log(`found ${stand.found.length} of ${size} members under the discovery token, waiting for the others`)
      await this.#watch(index + 1)
    }
  }

  /** Waits until the token is complete, whoever is in it. */
  async waitForAll(): Promise<readonly Registration[]> {
    for (;;) {
      const { stand, index } = await this.#readToken()
      if (stand.kind !== 'open') return stand.found
      await this.#watch(index + 1)
    }
  }

  async #readToken(): Promise<{ stand: TokenStand; size: number; index: number }> {
    const config = await this.#get('/_config/size')
    if (config.answer.errorCode !== undefined || config.answer.node?.value === undefined)
      throw new UserError(
        `discovery: size key not found (${textOf(config.answer)})`,
        `${this.#options.url} is not a token, or has expired: make a new one`,
      )
    const size = readSize(config.answer.node.value)
    const { answer, index } = await this.#get('')
    if (answer.errorCode !== undefined) throw new UserError(`discovery: ${textOf(answer)}`)
    const all: Registration[] = []
    for (const { key = '', value = '', createdIndex = 0 } of answer.node?.nodes ?? []) {
      const id = key.slice(key.lastIndexOf('/') + 1)
      if (id !== '_config') all.push({ id, value, createdIndex })
    }
    return { stand: judgeToken(all, size, this.#options.id), size, index }
  }

  async #register(value: string): Promise<void> {
    const { id } = this.#options
    for (let isFirst = true; ; isFirst = false) {
      const reply = await this.#tryOnce({
        url: `${this.#origin + this.#path}/${id}?prevExist=false`,
        method: 'PUT',
        headers: { 'Content-Type': 'application/x-www-form-urlencoded' },
        body: encodeForm({ value }),
        timeoutMs: ANSWER_TIMEOUT_MS,
      })
      if (reply === undefined) continue
      const { answer } = reply
      if (answer.errorCode === undefined) return
      // The answer to an earlier try was lost on the way: this is our own registration.
      if (answer.errorCode === 105 && !isFirst) return
      if (answer.errorCode === 105) throw new UserError(`discovery: found duplicate id (${id})`)
      throw new UserError(`discovery: ${textOf(answer)}`)
    }
  }

  async #watch(index: number): Promise<void> {
    const { signal } = this.#options
    try {
      await request({
        url: `${this.#origin + this.#path}?recursive=true&wait=true&waitIndex=${index}`,
        timeoutMs: WATCH_TIMEOUT_MS,
        bodyBytesMax: BODY_BYTES_MAX,
        signal,
      })
    } catch (error) {
      if (!(error instanceof ClientError) || signal?.aborted) throw error
      // The next read of the token finds any missed change. It is delayed while the service does not answer.
      if (error.kind !== 'timeout') await this.#pauseAfter(error)
    }
  }

  async #get(path: string): Promise<{ answer: KeysAnswer; index: number }> {
    for (;;) {
      const reply = await this.#tryOnce({
        url: this.#origin + this.#path + path,
        timeoutMs: ANSWER_TIMEOUT_MS,
      })
      if (reply !== undefined) return reply
    }
  }

  /** `#tryOnce` pauses and returns undefined if the service is unreachable or answers with a server error. */
  async #tryOnce(options: ClientOptions): Promise<{ answer: KeysAnswer; index: number } | undefined> {
    const { signal } = this.#options
    try {
      const { status, headers, body } = await request({
        ...options,
        bodyBytesMax: BODY_BYTES_MAX,
        signal,
      })
      if (status >= 500) {
        await this.#pauseAfter(new Error(`it answers ${status}`))
        return undefined
      }
      this.#failures = 0
      const answer = parseAnswer(body.toString('utf8'))
      if (answer === undefined)
        throw new UserError(
          `discovery: bad discovery endpoint (${this.#options.url} answers ${status}, not like an etcd v2 server)`,
          'give the URL as the discovery service has printed it',
        )
      return { answer, index: Number(headers['x-etcd-index'] ?? answer.index ?? 0) }
    } catch (error) {
      if (!(error instanceof ClientError) || signal?.aborted) throw error
      await this.#pauseAfter(error)
      return undefined
    }
  }

  /** @throws UserError when asking again would not help */
  async #pauseAfter(error: Error): Promise<void> {
    if (error instanceof ClientError && error.kind === 'untrusted')
      throw new UserError(`discovery: ${this.#origin}: ${error.message}`, CERTIFICATE_HINT)
    const { log, signal, retryMs = RETRY_MS } = this.#options
    const delayMs = retryMs * 2 ** Math.min(this.#failures, RETRY_DOUBLINGS_MAX)
    this.#failures += 1
    log(`discovery: ${this.#origin}: ${error.message}; retrying in ${delayMs / 1000} s`)
    await pause(delayMs, undefined, signal === undefined ? {} : { signal })
  }
}

function parseAnswer(text: string): KeysAnswer | undefined {
  const value = jsonIn(text)
  return typeof value === 'object' && value !== null ? value : undefined
}

function textOf({ errorCode, message, cause, index }: KeysAnswer): string {
  return `${errorCode}: ${message} (${cause}) [${index}]`
}
