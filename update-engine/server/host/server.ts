import type { DatabaseSync } from 'node:sqlite'
import type { SecureContextOptions, TlsOptions } from 'node:tls'
import { ARCHS } from '#lib/architecture.ts'
import { headerBlock } from '#lib/http/header.ts'
import { createServer, type HttpServer } from '#lib/http/host/server.ts'
import { methodNotAllowed, movedPermanently, notFound, type Reply, textError } from '#lib/http/reply.ts'
import type { Request } from '#lib/http/request.ts'
import type { Response } from '#lib/http/response.ts'
import { METRICS_TYPE } from '#lib/metrics/metrics.ts'
import { answerFile } from '../../files/host/answer.ts'
import { boardOf, REQUEST_BYTES_MAX } from '../../omaha/request.ts'
import { addressOf, baseOf, hostOf, isHttps, isLocalHost, prefixOf } from '../proxy.ts'
import { identify } from './access.ts'
import { answerApi, json } from './api.ts'
import { lineOf, lockFolder } from './database.ts'
import { answerOmaha } from './omaha.ts'
import { Pages } from './pages.ts'
import { Shelf } from './shelf.ts'
import { State, type StateSettings } from './state.ts'
import { NO_TOKEN } from './tokens.ts'
import { UpdatePath } from './update-path.ts'

export interface ServerSettings extends StateSettings {
  host: string
  port: number
  tls?: TlsOptions | undefined
  /** Folders of releases. */
  releases: readonly string[]
  /** The base URL of release files. By default it is derived from each request. */
  url?: string | undefined
  /** A secret suffix of the update path. Without one, any machine may ask. */
  secret?: string | undefined
  now?: () => number
}

const CATALOG_MS = 30_000
const TICK_MS = 1000
const CLOSE_MS = 3000
const BOARDS = ARCHS.map(boardOf).join('|')
const FILES = new RegExp(`^/(?:root|channel|release|${BOARDS})/`)
const API = '/api/v1/'
/** The paths of this server, apart from those of the page. */
const OWN = new RegExp(
  `^/(?:v1/update|api/v1/|root/\\d|(?:channel|release)/(?:${ARCHS.join('|')})/|(?:${BOARDS})/\\d)`,
)
const PLAIN = ['/health', '/metrics']
const HIDDEN_HOST =
  'a proxy hides the host name of this server, so machines would download from localhost; set --url to the URL of the proxy'

/** Serves Omaha requests, release files, the API and the page. */
export class UpdateServer {
  readonly state: State
  readonly #settings: ServerSettings
  readonly #lock: DatabaseSync
  readonly #http: HttpServer
  readonly #updatePath: UpdatePath
  readonly #now: () => number
  readonly #pages = new Pages()
  readonly #warned = new Set<string>()
  readonly #shelf: Shelf
  /** The path of `--url`. */
  readonly #prefix: string
  #timers: NodeJS.Timeout[] = []
  url = ''

  private constructor(settings: ServerSettings) {
    this.#settings = settings
    this.#now = settings.now ?? Date.now
    this.#updatePath = new UpdatePath(settings.secret)
    this.#prefix = settings.url === undefined ? '' : new URL(settings.url).pathname.replace(/\/$/, '')
    this.#lock = lockFolder(settings.data)
    try {
      this.state = new State(settings, this.#now)
    } catch (error) {
      this.#lock.close()
      throw error
    }
    this.#shelf = new Shelf(settings.releases, this.#now, settings.log, catalog =>
      this.state.setCatalog(catalog),
    )
    this.#http = createServer({
      onRequest: (request, response) => this.#answer(request, response),
      limits: { bodyBytesMax: REQUEST_BYTES_MAX, idleTimeoutMs: 120_000 },
      ...(settings.tls === undefined ? {} : { tls: settings.tls }),
      onError: error => settings.log(error.message),
    })
  }

  /** @throws UserError when the data folder or the address cannot be used */
  static async start(settings: ServerSettings): Promise<UpdateServer> {
    const server = new UpdateServer(settings)
    try {
      await server.#shelf.refresh()
      const { host, port } = settings
      const bound = await server.#http.listen({ host, port })
      const shown = host.includes(':') ? `[${host}]` : host
      const scheme = settings.tls === undefined ? 'http' : 'https'
      server.url = `${scheme}://${shown}:${'port' in bound ? bound.port : port}`
    } catch (error) {
      await server.close()
      throw error
    }
    server.#timers = [
      setInterval(() => server.#tick(), TICK_MS),
      setInterval(() => void server.#shelf.refresh(), CATALOG_MS),
    ]
    return server
  }

  /** Sets the certificate for new connections. */
  setCertificates(options: SecureContextOptions): void {
    this.#http.setCertificates(options)
  }

  /** Writes the pending check times. Acknowledged changes are on the disk already. */
  async close(): Promise<void> {
    for (const timer of this.#timers) clearInterval(timer)
    this.state.streams.close()
    await this.#http.close(CLOSE_MS)
    await this.#shelf.close()
    await this.state.close()
    if (this.#lock.isOpen) this.#lock.close()
  }

  #tick(): void {
    try {
      this.state.tick()
    } catch (error) {
      this.#warn(`internal error: ${lineOf(error)}`)
    }
  }

  /** Logs each warning only once, because its cause repeats. */
  #warn(line: string): void {
    if (this.#warned.has(line)) return
    this.#warned.add(line)
    this.#settings.log(line)
  }

  /** The HTTP server turns an exception, or a rejection of the returned promise, into a 500. */
  #answer(request: Request, response: Response): Promise<void> | undefined {
    const begun = performance.now()
    const end = (what: string, { status, headers, body }: Reply): void => {
      response.end(status, headers, body)
      this.state.numbers.took(what, (performance.now() - begun) / 1000)
    }
    if (request.bodyTooLarge) {
      end('refused', textError(413, `the request is larger than ${REQUEST_BYTES_MAX} bytes`))
      return
    }
    const moved = OWN.test(request.path) ? undefined : this.#dropPrefix(request)
    if (moved !== undefined) {
      end('look', moved)
      return
    }
    const isMachine = this.#updatePath.admits(request.path)
    if (isMachine === false) {
      end('refused', textError(501, 'wrong update URL; check SERVER in update.conf'))
      return
    }
    if (isMachine) {
      const reply = this.#answerMachine(request)
      if (reply instanceof Promise) return reply.then(later => end('check', later))
      end('check', reply)
      return
    }
    return this.#answerOthers(request, response).then(reply => {
      if (reply !== undefined) end('look', reply)
    })
  }

  /** Removes a prefix that the proxy has left in the path. Returns the redirect for a page without its last slash. */
  #dropPrefix(request: Request): Reply | undefined {
    const prefix = prefixOf(request) || this.#prefix
    if (prefix === '') return undefined
    if (request.path.startsWith(`${prefix}/`)) request.path = request.path.slice(prefix.length)
    else if (request.path === prefix && !PLAIN.includes(prefix))
      return movedPermanently(request.method, `${prefix}/`)
    return undefined
  }

  #answerMachine(request: Request): Reply | Promise<Reply> {
    if (request.method !== 'POST') return methodNotAllowed(['POST'])
    // A page that posed as a machine could halt a roll-out by a false failure.
    if (request.header('origin') !== undefined) return textError(403, 'requests from web pages are refused')
    const { fleet, store, numbers } = this.state
    return answerOmaha(request, {
      fleet,
      store,
      catalog: this.#shelf.catalog,
      now: this.#now(),
      base: this.#baseFor(request),
      address: addressOf(request),
      checked: answer => numbers.checked(answer),
    })
  }

  #baseFor(request: Request): string {
    if (this.#settings.url !== undefined) return this.#settings.url
    if (request.minor === 0 && isLocalHost(hostOf(request))) this.#warn(HIDDEN_HOST)
    return baseOf(request) ?? this.url
  }

  /** Returns undefined when a handler has sent the response itself. */
  async #answerOthers(request: Request, response: Response): Promise<Reply | undefined> {
    const path = request.path
    const isRead = request.method === 'GET' || request.method === 'HEAD'
    if (FILES.test(path))
      return isRead ? await this.#answerFile(request, response) : methodNotAllowed(['GET', 'HEAD'])
    if (path !== '/metrics' && !path.startsWith(API)) {
      if (path === '/' && request.method === 'POST')
        return {
          ...methodNotAllowed(['GET', 'HEAD']),
          body: 'this is not the update URL; append v1/update/ to SERVER\n',
        }
      if (!isRead) return methodNotAllowed(['GET', 'HEAD'])
      if (path === '/health') return this.#health()
      return (await this.#pages.answer(request, response)) ? undefined : notFound()
    }
    const { url } = this.#settings
    const visitor = await identify(request, this.state.gate, url)
    if (visitor === 'busy') return json(429, { error: 'too many tokens are being verified; try again' })
    const { fleet, store, numbers, streams } = this.state
    if (path === '/metrics') {
      if (visitor.role === 'none')
        return textError(401, 'a token is required; create one with orlop serve token NAME --data DIR')
      return {
        status: 200,
        headers: headerBlock([['Content-Type', METRICS_TYPE]]),
        body: numbers.metrics.text(),
      }
    }
    if (path === `${API}stream` && visitor.role !== 'none' && isRead) {
      if (request.query !== '') return json(400, { error: 'the stream takes no parameters' })
      return streams.add(response, visitor.mark ?? NO_TOKEN)
        ? undefined
        : json(503, { error: 'too many pages are open; close one' })
    }
    const desk = { fleet, store, catalog: this.#shelf.catalog, gate: this.state.gate, now: this.#now() }
    return await answerApi(path.slice(API.length), request, visitor, {
      ...desk,
      isEncrypted: this.#settings.tls !== undefined || isHttps(request),
      url,
      refresh: () => this.#shelf.refresh(),
    })
  }

  /** Load balancers ask without a token, so the answer says nothing about the fleet. */
  #health(): Reply {
    return this.state.store.isFailing
      ? json(503, { health: false, reason: 'the database cannot be written; see the log of the server' })
      : json(200, { health: true })
  }

  async #answerFile(request: Request, response: Response): Promise<Reply | undefined> {
    for (const folder of this.#settings.releases)
      if ((await answerFile(folder, request, response)) !== undefined) return undefined
    return notFound()
  }
}
