import { randomBytes } from 'node:crypto'
import { type KeyConnection, openKeyStore } from '#lib/etcd/host/open.ts'
import type { Reply } from '#lib/etcd/response.ts'
import { headerBlock } from '#lib/http/header.ts'
import { createServer, type HttpServer } from '#lib/http/host/server.ts'
import { methodNotAllowed, notFound, textError } from '#lib/http/reply.ts'
import type { Request } from '#lib/http/request.ts'
import type { Response } from '#lib/http/response.ts'
import type { Settings } from '../discovery-flags.ts'
import { Quota } from '../quota.ts'
import { checkNewQuery, methodsOf, type Route, readSize, routeOf } from '../route.ts'
import type { TokenRequest, Tokens } from '../tokens.ts'
import { Callers } from './callers.ts'
import { V2Tokens } from './tokens-v2.ts'

/** A registration holds only a name and some URLs. */
const BODY_BYTES_MAX = 16 * 1024
const VALUE_BYTES_MAX = 4 * 1024
const CONNECTIONS_MAX = 4096
const REQUESTS_PER_MINUTE_MAX = 600
const CALLERS_MAX = 100_000
const MINUTE_MS = 60_000
const HOUR_MS = 3_600_000
/** How long one watch lasts before the member has to ask again. */
const WATCH_MS = 300_000
const ANSWER_MS = 10_000
const API_SETTING = '--etcd-api (DISC_ETCD_API)'
const TOKEN_BYTES = 16
const HEALTH_TTL_SECONDS = 60
/** A request takes a connection to the store, too. */
const PASSED_ON_EACH = { descriptorsEach: 2, pipelineMax: 1 }
const TEXT = headerBlock([['Content-Type', 'text/plain; charset=utf-8']])
const PASSED_ON = ['Content-Type', 'X-Etcd-Index', 'X-Etcd-Cluster-Id', 'X-Raft-Index', 'X-Raft-Term']

const WELCOME = `This is a discovery service: members of a new etcd cluster find one another here.

   curl 'HOST/new?size=3'     gives the URL of a token for a cluster of three
   etcd --discovery URL       on each of them
   curl URL                   lists the registered members

Use each token for one cluster only.
`

/** `DiscoveryService` gives out tokens and keeps them in any etcd (docs/protocols/etcd.md, "Discovery"). */
export class DiscoveryService {
  readonly #settings: Settings
  readonly #server: HttpServer
  readonly #newQuota: Quota
  readonly #requestQuota = new Quota(REQUESTS_PER_MINUTE_MAX, MINUTE_MS, CALLERS_MAX)
  readonly #ended = new AbortController()
  readonly #log: (line: string) => void
  readonly #callers: Callers
  #store: KeyConnection | undefined
  /** Set before the server listens. */
  #tokens!: Tokens

  /** @throws UserError for a proxy that is not an address */
  constructor(settings: Settings, log: (line: string) => void) {
    this.#settings = settings
    this.#log = log
    this.#callers = new Callers(settings.trustedProxies)
    this.#newQuota = new Quota(settings.newPerHourMax, HOUR_MS, CALLERS_MAX)
    this.#server = createServer({
      onRequest: (request, response) => this.#answer(request, response),
      limits: { bodyBytesMax: BODY_BYTES_MAX, connectionsMax: CONNECTIONS_MAX, ...PASSED_ON_EACH },
      onError: error => log(error.message),
    })
  }

  /** Listens; gives the port. Rejects with Node's error, also for a certificate that cannot be read. */
  async listen(): Promise<number> {
    const { endpoints, api = 2, tlsPaths, credentials, prefix } = this.#settings
    const store = await openKeyStore({ endpoints, api, apiSetting: API_SETTING, tlsPaths, credentials })
    store.followTlsFiles(this.#log)
    this.#store = store
    this.#tokens =
      api === 2
        ? new V2Tokens(store.http, prefix)
        : new (await import('./tokens-v3.ts')).V3Tokens(store.keys, prefix)
    const address = await this.#server.listen(this.#settings.listen)
    return 'port' in address ? address.port : 0
  }

  async close(graceMs: number): Promise<void> {
    this.#ended.abort(new Error('the service ends'))
    await this.#server.close(graceMs)
    this.#store?.close()
  }

  async #answer(request: Request, response: Response): Promise<void> {
    const route = routeOf(request.decodedPath, request.query)
    const allowed = methodsOf(route)
    const caller = this.#callers.of(request)
    const send = ({ status, headers, body }: { status: number; headers: string; body: string }) =>
      response.end(status, headers, body)
    if (route.kind === 'unknown') send(notFound())
    else if (!allowed.includes(request.method)) send(methodNotAllowed(allowed))
    else if (!this.#requestQuota.take(caller, performance.now()))
      send(textError(429, 'too many requests; try again in a minute'))
    else {
      try {
        await this.#serve(route, request, response)
      } catch (error) {
        if (!(error instanceof Error)) throw error
        const [why] = error.message.split('\n')
        // The path holds the token, with which anybody can join a founding.
        this.#log(`${request.method} ${request.path}: ${why}`.replace(/[0-9a-f]{32}/gi, '(token)'))
        if (!response.isEnded && !response.isGone) send(textError(500, `the store does not answer: ${why}`))
      }
    }
  }

  async #serve(route: Route, request: Request, response: Response): Promise<void> {
    switch (route.kind) {
      case 'root':
        response.end(200, TEXT, WELCOME.replace('HOST', this.#settings.host))
        break
      case 'robots':
        response.end(200, TEXT, 'User-Agent: *\nDisallow: /\n')
        break
      case 'health':
        await this.#checkHealth()
        response.end(200, TEXT, 'OK')
        break
      case 'new':
        await this.#makeToken(route.size, request, response)
        break
      case 'keys':
        await this.#serveKey(route.key, request, response)
        break
      default:
        throw new Error(`no route ${route.kind}`)
    }
  }

  async #makeToken(text: string, request: Request, response: Response): Promise<void> {
    const { sizeMax, host, ttlSeconds } = this.#settings
    const size = checkNewQuery(request.query) ?? readSize(text, sizeMax)
    if (typeof size === 'string') {
      const { status, headers, body } = textError(400, size)
      response.end(status, headers, body)
      return
    }
    if (!this.#newQuota.take(this.#callers.of(request), performance.now())) {
      const { status, headers, body } = textError(429, 'too many tokens; try again in an hour')
      response.end(status, headers, body)
      return
    }
    const token = randomBytes(TOKEN_BYTES).toString('hex')
    await this.#tokens.create(token, size, ttlSeconds, AbortSignal.timeout(ANSWER_MS))
    response.end(200, TEXT, `${host}/${token}`)
  }

  async #checkHealth(): Promise<void> {
    const token = randomBytes(TOKEN_BYTES).toString('hex')
    await this.#tokens.create(token, 1, HEALTH_TTL_SECONDS, AbortSignal.timeout(ANSWER_MS))
    await this.#tokens.remove(token, AbortSignal.timeout(ANSWER_MS))
  }

  async #serveKey(key: string, request: Request, response: Response): Promise<void> {
    const { query } = request
    const method = request.method as TokenRequest['method']
    const body = request.body.toString('utf8')
    // etcd takes the value from the query as well as from the body.
    const values = new URLSearchParams(`${body}&${query}`).getAll('value')
    if (method === 'PUT' && values.some(value => Buffer.byteLength(value) > VALUE_BYTES_MAX)) {
      response.end(413, '', 'the value is too long\n')
      return
    }
    const waits = new URLSearchParams(query).get('wait') === 'true'
    const gone = new AbortController()
    response.onClose = () => gone.abort(new Error('the client is gone'))
    const bound = AbortSignal.timeout(waits ? WATCH_MS : ANSWER_MS)
    try {
      const signal = AbortSignal.any([gone.signal, bound, this.#ended.signal])
      const reply = await this.#tokens.answer({ method, key, query, body, waits }, signal)
      response.end(reply.status, headersOf(reply), reply.body)
    } catch (error) {
      // The watch timed out without an event. The empty answer makes the client read the token again.
      if (waits && bound.aborted && !gone.signal.aborted) response.end(200, TEXT, '')
      else if (!gone.signal.aborted) throw error
    }
  }
}

function headersOf(reply: Reply): string {
  const pairs: [string, string][] = []
  for (const name of PASSED_ON) {
    const value = reply.header(name.toLowerCase())
    if (value !== undefined) pairs.push([name, value])
  }
  return headerBlock(pairs)
}
