import { setTimeout as pause } from 'node:timers/promises'
import type { TlsOptions } from 'node:tls'
import { UserError } from '#lib/errors.ts'
import { clientsMax, descriptorsMax } from '#lib/host/descriptors.ts'
import { collectSooner } from '#lib/host/heap.ts'
import { Room } from '#lib/http/room.ts'
import { Api } from '../../api/host/api.ts'
import { isLiveness, isProbe } from '../../api/probes.ts'
import { isFreshBackup } from '../../backup/state.ts'
import type { DataFolder } from '../../cluster/host/data.ts'
import type { Origin } from '../../cluster/plan.ts'
import type { Config } from '../../config/config.ts'
import { VERSION } from '../../config/help.ts'
import { parseLevel } from '../../config/levels.ts'
import { hasUrl, isEncrypted, parseTarget, readInitialCluster } from '../../config/urls.ts'
import { v3Of } from '../../config/v3.ts'
import type { Env } from '../../env.ts'
import { nodeDisk } from '../../host/disk.ts'
import { nodeEnv } from '../../member/host/env.ts'
import { type Member, startMember } from '../../member/member.ts'
import type { ExitReason, MemberOptions } from '../../member/options.ts'
import { createPeerServer } from '../../peer/host/server.ts'
import { type PeerTls, serverOptions } from '../../peer/host/tls.ts'
import { PeerTransport } from '../../peer/host/transport.ts'
import type { Jwt } from '../../users/jwt.ts'
import { accessRefusal } from '../access.ts'
import { settingsOf } from '../member-options.ts'
import { connectionShares } from '../shares.ts'
import { ClientListeners } from './client-listeners.ts'
import { type Handler, RequestGate } from './client-port.ts'
import { guardMember } from './guard.ts'
import { httpServer, Listeners } from './listeners.ts'
import type { Log } from './logger.ts'
import { findForeignPeer } from './peers.ts'
import { PROFILES_PATH, Profiles } from './profiles.ts'
import { V3Loader } from './v3-loader.ts'

/** `CLOSE_GRACE_MS` limits how long responses and streams in progress may take at shutdown. */
const CLOSE_GRACE_MS = 500
/** Requests that have begun may still be answered while leadership is handed over. */
const HANDOVER_MS_MAX = 10_000
/** Placeholder ids for a member with a complete log, which holds the real ones. */
const UNKNOWN: Pick<Origin, 'id' | 'clusterId'> = { id: '0', clusterId: '0' }

/** A client limit below this is logged as a warning. */
const CLIENTS_FEW = 256

export interface ServerOptions {
  config: Config
  data: DataFolder
  /** Undefined for a member whose log is whole. */
  origin: Origin | undefined
  peerTls: PeerTls | undefined
  clientTls: TlsOptions | undefined
  log: Log
  /** The process should end with that status, now: nothing may be answered any more. */
  onExit(status: number): void
}

/** A member with its ports. */
export class MemberServer {
  readonly #options: ServerOptions
  readonly #gate = new RequestGate()
  readonly #peersMax: number
  readonly #peerPort: Listeners
  readonly #clientPort: ClientListeners
  readonly #metricsPort: Listeners
  readonly #v3: V3Loader
  readonly #env: Env
  #jwt: Jwt | undefined
  #transport: PeerTransport | undefined
  #member: Member | undefined
  #api: Api | undefined
  #isReady = false
  #isStopping = false

  constructor(options: ServerOptions) {
    const { config, log, peerTls } = options
    this.#options = options
    const onSync = (path: string, ms: number): void => {
      // A segment keeps the name that it was made under until it is opened again.
      if (path.startsWith(options.data.walFolder) && !path.includes('.snap'))
        this.#member?.counters.onWalSync?.(ms)
    }
    this.#env = nodeEnv(nodeDisk({ onSync, skipsSync: config.unsafeNoFsync }))
    const shares = connectionShares(clientsMax())
    this.#peersMax = shares.peers
    const room = new Room(shares.clients)
    if (shares.clients < CLIENTS_FEW)
      log(
        'warn',
        'embed',
        `only ${shares.clients} clients can be connected at once, as this process may open ${descriptorsMax()} files: raise the limit (ulimit -n, or LimitNOFILE= of the unit)`,
      )
    this.#peerPort = new Listeners({
      urls: config.listenPeerUrls,
      tls: peerTls === undefined ? undefined : serverOptions(peerTls),
      make: tls => this.#makePeerServer(tls),
    })
    this.#v3 = new V3Loader(config, log)
    this.#clientPort = new ClientListeners(config, options.clientTls, {
      room,
      onRequest: this.#answer,
      http2: this.#v3.http2,
      onError: error => log('warn', 'embed', error.message),
    })
    const metricsServer = httpServer({
      room,
      onRequest: (request, response) => {
        const path = request.decodedPath
        if (path === '/metrics' || isProbe(path)) this.#answer(request, response)
        else response.end(404, '', '404 page not found\n')
      },
    })
    this.#metricsPort = new Listeners({
      urls: config.listenMetricsUrls,
      tls: options.clientTls,
      make: metricsServer,
    })
  }

  /**
   * Listens and starts the member; resolves when it runs, which may be long before it is ready.
   *
   * @throws UserError for a port or a log that cannot be used
   */
  async start(): Promise<void> {
    const { config, log } = this.#options
    const { token, tokenProblem } = v3Of(config)
    if (token.type === 'jwt') {
      const { loadJwtOrRefuse } = await import('../../users/host/jwt-keys.ts')
      this.#jwt = await loadJwtOrRefuse(token, tokenProblem, line => log('warn', 'auth', line))
    }
    await this.#peerPort.listen()
    for (const url of config.listenPeerUrls) log('info', 'embed', `listening for peers on ${url}`)
    await this.#clientPort.listen()
    await this.#metricsPort.listen()
    for (const url of this.#clientPort.urls) log('info', 'embed', `listening for client requests on ${url}`)
    const member = await this.#startMember()
    this.#member = member
    this.#api = this.#makeApi(member)
    log('info', 'etcdserver', `starting member ${member.id} in cluster ${member.clusterId}`)
    void this.#checkPeers(member)
  }

  /** `whenReady` calls back once the member serves clients. */
  whenReady(done: () => void): void {
    const { config, log } = this.#options
    const member = this.#member
    const api = this.#api
    if (member === undefined || api === undefined)
      throw new Error('a member that was not started is never ready')
    member.whenPublished(() => {
      if (this.#isStopping) return
      if (config.forceNewCluster || isFreshBackup(this.#options.origin, member.members()))
        this.#sayAddress(member)
      this.#v3.open({ member, env: this.#env, metrics: api.metrics, jwt: this.#jwt })
      this.#isReady = true
      this.#gate.open(this.#withProfiles((request, response) => api.answer(request, response)))
      const urls = config.advertiseClientUrls.join(' ')
      log(
        'info',
        'etcdserver',
        `published {Name:${config.name} ClientURLs:[${urls}]} to cluster ${member.clusterId}`,
      )
      const version = (member.clusterVersion ?? VERSION).split('.').slice(0, 2).join('.')
      log('info', 'etcdserver/api', `enabled capabilities for version ${version}`)
      log('info', 'embed', 'ready to serve client requests')
      for (const url of this.#clientPort.urls) {
        const { host, port } = parseTarget(url)
        const how = isEncrypted(url) ? 'serving client requests' : 'serving insecure client requests'
        log('notice', 'embed', `${how} on ${host}${port === 0 ? '' : `:${port}`}`)
      }
      done()
    })
  }

  /** Requests wait until the member is ready. Liveness does not, or a supervisor would kill a member that lacks a quorum. */
  readonly #answer: Handler = (request, response) => {
    const refusal = accessRefusal(this.#options.config, request)
    if (refusal !== undefined) response.end(refusal.status, refusal.headers, refusal.body)
    else if (!this.#isReady && this.#api !== undefined && isLiveness(request))
      this.#api.answer(request, response)
    else this.#gate.answer(request, response)
  }

  #makeApi(member: Member): Api {
    const { config } = this.#options
    return new Api({
      service: member,
      v3: member.v3,
      gateway: v3Of(config).hasGateway ? this.#v3.gateway : undefined,
      version: VERSION,
      cors: config.cors,
      hostWhitelist: config.hostWhitelist,
      bcryptCost: config.bcryptCost,
      clientCertAuth: config.clientTls.clientCertAuth,
      log: line => this.#options.log('info', 'etcdserver', line),
      setLogLevel: word => {
        const level = parseLevel(word)
        if (level !== undefined) config.logLevel = level
        return level !== undefined
      },
    })
  }

  /**
   * `#sayAddress` publishes this member's peer URLs, so that new members can find it. A cluster of one made from a
   * backup or from another machine's data has an old address, or none. The original leaves this to the operator.
   */
  #sayAddress(member: Member): void {
    const { initialAdvertisePeerUrls: urls } = this.#options.config
    const known = member.members().find(({ id }) => id === member.id)?.peerUrls ?? []
    if (urls.length === known.length && urls.every(url => hasUrl(known, url))) return
    member.updateMember(member.id, urls, refusal => {
      const { log } = this.#options
      if (refusal === undefined) log('info', 'etcdserver', `advertised the peer URLs ${urls.join(' ')}`)
      else log('warn', 'etcdserver', `cannot advertise the peer URLs: ${refusal.why}`)
    })
  }

  /** Replaces the certificates of a port. */
  setCertificates(port: 'peer' | 'client', options: TlsOptions): void {
    const listeners = port === 'peer' ? [this.#peerPort] : [this.#clientPort, this.#metricsPort]
    for (const listener of listeners) listener.setCertificates(options)
  }

  /** Hands leadership over, answers pending requests, and closes everything. */
  async stop(): Promise<void> {
    this.#isStopping = true
    // Go's client logs in again after a stream has ended, and gives up for good if this member refuses that. So clients
    // learn first that their connection is going.
    const clients = this.#clientPort.close(HANDOVER_MS_MAX + CLOSE_GRACE_MS)
    this.#v3.close()
    const member = this.#member
    if (member !== undefined) await new Promise<void>(done => member.stop(done))
    this.#api?.close()
    this.#transport?.close()
    await Promise.all([
      Promise.race([clients, pause(CLOSE_GRACE_MS, undefined, { ref: false })]),
      ...[this.#metricsPort, this.#peerPort].map(port => port.close(CLOSE_GRACE_MS)),
    ])
  }

  #withProfiles(answer: Handler): Handler {
    if (!this.#options.config.enablePprof) return answer
    const profiles = new Profiles()
    return (request, response) => {
      if (request.decodedPath.startsWith(PROFILES_PATH)) profiles.answer(request, response)
      else answer(request, response)
    }
  }

  #makePeerServer(tls: TlsOptions | undefined) {
    const { log, peerTls } = this.#options
    return createPeerServer({
      service: () => this.#member,
      transport: () => this.#transport,
      version: VERSION,
      connectionsMax: this.#peersMax,
      tls: tls === undefined ? undefined : peerTls,
      log: line => log('info', 'rafthttp', line),
    })
  }

  #startMember(): Promise<Member> {
    const { config, data, peerTls, log, onExit } = this.#options
    const env = this.#env
    return new Promise((resolve, reject) => {
      startMember(
        this.#memberOptions((reason, message) => {
          if (reason === 'removed')
            log(
              'critical',
              'etcdserver',
              `the member has been permanently removed from the cluster: ${message}`,
            )
          else log('critical', 'etcdserver', message)
          onExit(reason === 'removed' ? 0 : 1)
        }),
        env,
        member => {
          const { id, clusterId } = member
          const transport = new PeerTransport({
            id,
            clusterId,
            version: VERSION,
            env,
            tls: peerTls,
            log: line => log('info', 'rafthttp', line),
            onRoundTrip: (peer, ms) => member.counters.onRoundTrip?.(peer, ms),
          })
          this.#transport = transport
          const forgotten = (line: string): void => {
            log('critical', 'etcdserver', line)
            onExit(1)
          }
          transport.begin(guardMember(member, data.path, forgotten))
          return transport
        },
        (error, member) => {
          if (member !== undefined) resolve(member)
          else
            reject(
              new UserError(
                `cannot open the data of ${config.dataDir}: ${error?.message}`,
                hintFor(error?.code, data),
              ),
            )
        },
      )
    })
  }

  #memberOptions(onExit: (reason: ExitReason, message: string) => void): MemberOptions {
    const { config, data, origin, log } = this.#options
    const { id, clusterId } = origin ?? UNKNOWN
    return {
      id,
      clusterId,
      ...settingsOf(config),
      walFolder: data.walFolder,
      snapFolder: data.snapFolder,
      founders: origin?.founders ?? [],
      peers: new Map(origin?.peers.map(peer => [peer.id, peer.peerUrls])),
      log: line => log('info', 'etcdserver', line),
      warn: line => log('warn', 'etcdserver', line),
      onHoldsV3: () => {
        collectSooner()
        this.#v3.preload()
      },
      onExit,
    }
  }

  async #checkPeers(member: Member): Promise<void> {
    const { config, data, peerTls, log, onExit } = this.#options
    if (config.initialCluster === '' || config.forceNewCluster) return
    const urls = [...readInitialCluster(config.initialCluster).values()].flat()
    const others = urls.filter(url => !hasUrl(config.initialAdvertisePeerUrls, url))
    const problem = await findForeignPeer(member, others, data.path, peerTls)
    if (problem === undefined || this.#isStopping) return
    log('critical', 'etcdmain', problem)
    onExit(1)
  }
}

function hintFor(code: string | undefined, data: DataFolder): string | undefined {
  if (code === 'ECORRUPT' || code === 'EMARK')
    return `the data is corrupt: move ${data.path} away and start with --rejoin, or restore a backup`
  return code === 'EVERSION' ? 'start the newer version again' : undefined
}
