import type { SecureContextOptions, TlsOptions } from 'node:tls'
import type { TlsFiles } from '#lib/etcd/host/transport.ts'
import { CrossOrigin } from '#lib/http/cors.ts'
import { ClientAgent, type ClientTls } from '#lib/http/host/client.ts'
import type { Http2Service } from '#lib/http/host/http2.ts'
import { DEFAULT_LIMITS } from '#lib/http/limits.ts'
import { jsonMessage, type Reply } from '#lib/http/reply.ts'
import type { Request } from '#lib/http/request.ts'
import type { Response } from '#lib/http/response.ts'
import type { Config } from '../../config/config.ts'
import { fetchMembers } from '../../peer/host/fetch.ts'
import type { PeerTls } from '../../peer/host/tls.ts'
import { accessRefusal } from '../../server/access.ts'
import { ClientListeners } from '../../server/host/client-listeners.ts'
import type { Log } from '../../server/host/logger.ts'
import { Director } from '../director.ts'
import { Forwarder } from './forward.ts'

/** The refresh interval while no endpoint is known. */
const REFRESH_EMPTY_MS = 1_000
const FETCH_TIMEOUT_MS = 5_000
const CLOSE_GRACE_MS = 500
const JSON_TYPE = 'Content-Type: application/json\r\n'

export interface ProxyOptions {
  config: Config
  peerUrls: readonly string[]
  /** Keeps the peer URLs for the next start. */
  save(peerUrls: readonly string[]): Promise<void>
  /** The TLS options of the listening port. */
  tls: TlsOptions | undefined
  peerTls: PeerTls | undefined
  /** The certificate and trusted CAs for https connections to members. */
  clientFiles: TlsFiles | undefined
  log: Log
}

/** `ProxyServer` passes requests of clients on to members (docs/protocols/etcd.md, "Proxy"). */
export class ProxyServer {
  readonly #options: ProxyOptions
  readonly #director: Director
  readonly #forwarder: Forwarder
  readonly #port: ClientListeners
  readonly #agent: ClientAgent
  readonly #crossOrigin: CrossOrigin
  #clientTls: ClientTls
  #peerUrls: readonly string[]
  #timer: NodeJS.Timeout | undefined
  #isStopping = false

  constructor(options: ProxyOptions) {
    const { config, log, clientFiles } = options
    this.#options = options
    this.#peerUrls = options.peerUrls
    this.#director = new Director(config.proxyFailureWaitMs, Math.random)
    this.#clientTls = clientTlsOf(clientFiles, config)
    this.#agent = new ClientAgent({ socketsMax: DEFAULT_LIMITS.connectionsMax, tls: this.#clientTls })
    this.#crossOrigin = new CrossOrigin(config.cors)
    this.#forwarder = new Forwarder(this.#director, this.#agent, config, line => log('warn', 'proxy', line))
    this.#port = new ClientListeners(config, options.tls, {
      // A request takes a connection to a member, too.
      limits: { descriptorsEach: 2, pipelineMax: 1 },
      onRequest: (request, response) => this.#answer(request, response),
      http2: () => this.#loadTunnels(),
      onError: error => log('warn', 'proxy', error.message),
    })
  }

  /** Listens, and looks for members; resolves when it listens. */
  async start(): Promise<void> {
    const { log } = this.#options
    await this.#port.listen()
    for (const url of this.#port.urls) log('notice', 'proxy', `listening for client requests on ${url}`)
    log('info', 'proxy', `using peer urls ${this.#peerUrls.join(', ')}`)
    await this.#refresh()
  }

  /** `setCertificates` replaces the certificates for new connections, both from clients and to members. */
  setCertificates(port: SecureContextOptions | undefined, clientFiles: TlsFiles | undefined): void {
    if (port !== undefined) this.#port.setCertificates(port)
    if (clientFiles === undefined) return
    this.#clientTls = clientTlsOf(clientFiles, this.#options.config)
    this.#agent.setTls(this.#clientTls)
  }

  /** Ends everything that is under way. */
  async stop(): Promise<void> {
    this.#isStopping = true
    clearTimeout(this.#timer)
    await this.#port.close(CLOSE_GRACE_MS)
    this.#forwarder.close()
    this.#agent.close()
  }

  /** `#loadTunnels` runs for the first gRPC client, so that a proxy without one never loads HTTP/2. */
  async #loadTunnels(): Promise<Http2Service> {
    const { config, log } = this.#options
    const { Tunnels } = await import('./tunnel.ts')
    return new Tunnels({
      config,
      director: this.#director,
      pulse: this.#forwarder.pulse,
      tls: () => this.#clientTls,
      log: line => log('warn', 'proxy', line),
    })
  }

  #answer(request: Request, response: Response): void {
    const { config } = this.#options
    const cors = this.#crossOrigin.dependsOnOrigin ? request.header('origin') : undefined
    const headers = this.#crossOrigin.headers(cors)
    const refusal = accessRefusal(config, request)
    if (refusal !== undefined) reply(response, refusal)
    else if (request.decodedPath === '/v2/config/local/proxy' && request.method === 'GET') {
      const body = `${JSON.stringify({ endpoints: this.#director.urls })}\n`
      response.end(200, headers + JSON_TYPE, body)
    } else if (config.proxy === 'readonly' && request.method !== 'GET')
      reply(response, { status: 501, headers, body: '' })
    else if (request.bodyTooLarge) reply(response, jsonMessage(413, 'httpproxy: the request is too large'))
    else this.#forwarder.forward(request, response)
  }

  async #refresh(): Promise<void> {
    const { peerTls, config, log, save } = this.#options
    try {
      const { members } = await fetchMembers(this.#peerUrls, FETCH_TIMEOUT_MS, peerTls)
      // A learner refuses most of v3.
      const urls = members.flatMap(({ clientUrls, isLearner }) => (isLearner ? [] : clientUrls))
      const peerUrls = members.flatMap(member => member.peerUrls)
      const hadNone = this.#director.urls.length === 0
      const isNew = urls.toSorted().join() !== this.#director.urls.toSorted().join()
      this.#director.update(urls)
      if (urls.length > 0 && (hadNone || isNew))
        log('info', 'httpproxy', `httpproxy: endpoints found ${JSON.stringify(urls)}`)
      if (peerUrls.length > 0 && peerUrls.toSorted().join() !== this.#peerUrls.toSorted().join()) {
        this.#peerUrls = peerUrls
        await save(peerUrls)
        log('info', 'proxy', `updated peer urls: ${peerUrls.join(', ')}`)
      }
    } catch (error) {
      log('warn', 'proxy', (error as Error).message)
    }
    if (this.#isStopping) return
    const delayMs = this.#director.urls.length === 0 ? REFRESH_EMPTY_MS : config.proxyRefreshMs
    this.#timer = setTimeout(() => void this.#refresh(), delayMs)
  }
}

function reply(response: Response, { status, headers, body }: Reply): void {
  response.end(status, headers, body)
}

function clientTlsOf(files: TlsFiles | undefined, { ciphers, tlsVersions }: Config): ClientTls {
  const protocol = { ...(ciphers === '' ? {} : { ciphers }), ...tlsVersions }
  if (files === undefined) return protocol
  const { ca, cert, key, skipVerify } = files
  return { ca, cert, key, rejectUnauthorized: skipVerify !== true, ...protocol }
}
