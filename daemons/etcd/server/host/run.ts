import { describeFailure } from '#lib/errors.ts'
import { keepHeapSmall } from '#lib/host/heap.ts'
import { bootstrap } from '../../cluster/host/bootstrap.ts'
import { DataFolder } from '../../cluster/host/data.ts'
import { mayForce } from '../../cluster/host/force.ts'
import { makeResolver } from '../../cluster/host/names.ts'
import type { Config, Notice, TlsSettings } from '../../config/config.ts'
import { versionText } from '../../config/help.ts'
import { hideSecrets } from '../../config/secrets.ts'
import { acquireLock, type Lock } from '../../host/lock.ts'
import { type PeerTls, serverOptions } from '../../peer/host/tls.ts'
import { ProxyServer } from '../../proxy/host/server.ts'
import { ExpiryWatch } from './expiry.ts'
import { createLogger, type Log } from './logger.ts'
import { MemberServer } from './member.ts'
import { notifyManager } from './notify.ts'
import { catchSignals, dieBy } from './signals.ts'
import {
  type CertificatePaths,
  CertificateWatch,
  findCertificate,
  type Material,
  readMaterial,
} from './tls.ts'
import { clientFilesOf, clientPortOptions, peerTlsOf } from './trust.ts'

interface Service {
  stop(): Promise<void>
}

/**
 * Runs a member or a proxy until it ends.
 *
 * @returns the status of the process
 */
export async function runServer(config: Config, notices: readonly Notice[]): Promise<number> {
  keepHeapSmall()
  let log: Log = (_weight, from, text) => process.stderr.write(`${from}: ${text}\n`)
  try {
    const logger = createLogger(config)
    log = (weight, from, text) => logger(weight, from, hideSecrets(text, config.discovery))
    for (const line of versionText(`node ${process.version}`).trim().split('\n'))
      log('info', 'etcdmain', line)
    for (const { level, from, text } of notices) log(level, from, text)
    return await new Run(config, log).run()
  } catch (error) {
    const line = describeFailure(error)
    if (line === undefined) throw error
    log('critical', 'etcdmain', line)
    return 1
  }
}

class Run {
  readonly #config: Config
  readonly #log: Log
  readonly #data: DataFolder
  readonly #aborted = new AbortController()
  #service: Service | undefined
  #lock: Lock | undefined
  #expiry: ExpiryWatch | undefined
  #isEnding = false
  #end: (status: number) => void = () => {}

  constructor(config: Config, log: Log) {
    this.#config = config
    this.#log = log
    this.#data = new DataFolder(config.dataDir, config.walDir)
  }

  async run(): Promise<number> {
    const ended = new Promise<number>(resolve => {
      this.#end = resolve
    })
    catchSignals(signal => void this.#stop(signal))
    await this.#data.prepare()
    this.#lock = acquireLock(this.#data.lockPath)
    try {
      const started = this.#start()
      // A signal may come before there is anything to stop.
      const status = await Promise.race([started.then(() => ended), ended])
      return status
    } catch (error) {
      // A signal aborts the start, which is not a failure.
      if (this.#isEnding) return await ended
      throw error
    } finally {
      await this.#lock.releaseSoon()
    }
  }

  async #start(): Promise<void> {
    const config = this.#config
    const log = this.#log
    const fixtures = `${this.#data.path}/fixtures`
    const peerPaths = await findCertificate(config.peerTls, config.listenPeerUrls, `${fixtures}/peer`)
    const clientPaths = await findCertificate(config.clientTls, clientUrlsOf(config), `${fixtures}/client`)
    let peer = readMaterial(peerPaths, config.peerTls)
    let client = readMaterial(clientPaths, config.clientTls)
    const peerTls = peerTlsOf(peer, config)
    this.#watchExpiry([peerPaths, clientPaths])
    this.#useLists(config.peerTls, peer)
    this.#useLists(config.clientTls, client)
    const role = await bootstrap({
      config,
      data: this.#data,
      peerTls,
      clientTls: clientFilesOf(config, client, peer),
      resolver: makeResolver(process.env['ORLOP_DNS_SERVERS'] ?? ''),
      log: line => log('notice', 'etcdmain', line),
      signal: this.#aborted.signal,
    })
    if (role.kind === 'member') await this.#settleForce(peerTls)
    if (this.#isEnding) return
    const clientTls = clientPortOptions(client, config)
    if (role.kind === 'proxy') {
      const proxy = new ProxyServer({
        config,
        peerUrls: role.peerUrls,
        save: urls => this.#data.writeProxy(urls),
        tls: clientTls,
        peerTls,
        clientFiles: clientFilesOf(config, client, peer),
        log,
      })
      this.#service = proxy
      await proxy.start()
      const changed = (): void =>
        proxy.setCertificates(clientPortOptions(client, config), clientFilesOf(config, client, peer))
      this.#watch(clientPaths, 'client', client, material => {
        client = material
        changed()
      })
      this.#watch(peerPaths, 'peer', peer, material => {
        peer = material
        if (peerTls !== undefined) Object.assign(peerTls, peerTlsOf(material, config))
        changed()
      })
      this.#ready()
      return
    }
    const options = { config, data: this.#data, origin: role.origin, peerTls, clientTls, log }
    const server = new MemberServer({ ...options, onExit: status => this.#fail(status) })
    this.#service = server
    await server.start()
    await this.#data.markPaired()
    // No client is served yet, so no member can be added before the mark is on disk.
    if (config.forceNewCluster) await this.#data.markForceSpent()
    this.#watch(clientPaths, 'client', client, material => {
      const options = clientPortOptions(material, config)
      if (options !== undefined) server.setCertificates('client', options)
    })
    this.#watch(peerPaths, 'peer', peer, material => {
      if (peerTls === undefined) return
      // The transport reads it at each connection that it makes.
      Object.assign(peerTls, peerTlsOf(material, config))
      server.setCertificates('peer', serverOptions(peerTls))
    })
    server.whenReady(() => this.#ready())
  }

  /** Turns `--force-new-cluster` off unless it may act. A start without the flag lets it act the next time. */
  async #settleForce(tls: PeerTls | undefined): Promise<void> {
    const config = this.#config
    if (!config.forceNewCluster) return await this.#data.unmarkForceSpent()
    config.forceNewCluster = await mayForce(this.#data, tls, line => this.#log('warn', 'etcdmain', line))
  }

  #watch(
    paths: CertificatePaths | undefined,
    port: 'peer' | 'client',
    current: Material,
    changed: (material: Material) => void,
  ): void {
    const settings = port === 'peer' ? this.#config.peerTls : this.#config.clientTls
    const take = (material: Material): void => {
      changed(material)
      this.#useLists(settings, material)
    }
    new CertificateWatch(paths, settings, take, line => this.#log('notice', 'embed', line), current)
  }

  #watchExpiry(ports: readonly (CertificatePaths | undefined)[]): void {
    const { peerTls, clientTls } = this.#config
    const shown = [...ports.map(paths => paths?.cert), peerTls.clientCertFile, clientTls.clientCertFile]
    const paths = shown.flatMap(path => path || [])
    this.#expiry = new ExpiryWatch(paths, line => this.#log('warn', 'embed', line))
  }

  #useLists({ crlFile }: TlsSettings, { crl }: Material): void {
    if (crl !== undefined) this.#expiry?.useLists(crlFile, crl)
  }

  #ready(): void {
    void notifyManager('READY=1', line => this.#log('warn', 'etcdmain', line), this.#aborted.signal)
  }

  /** The process has to end now: nothing that is under way may be answered. The next start takes the lock over. */
  #fail(status: number): void {
    process.exit(status)
  }

  async #stop(signal: NodeJS.Signals): Promise<void> {
    if (this.#isEnding) {
      this.#log('notice', 'pkg/osutil', `received ${signal} signal again, not waiting any longer`)
      dieBy(signal)
      return
    }
    this.#isEnding = true
    this.#log(
      'notice',
      'pkg/osutil',
      `received ${signal === 'SIGTERM' ? 'terminated' : 'interrupt'} signal, shutting down...`,
    )
    const told = notifyManager('STOPPING=1', line => this.#log('warn', 'etcdmain', line))
    this.#aborted.abort(new Error('stopped'))
    await this.#service?.stop()
    await told
    await this.#lock?.releaseSoon()
    dieBy(signal)
    // A signal does not terminate the first process of a container.
    this.#end(0)
  }
}

function clientUrlsOf({ listenClientUrls, listenClientHttpUrls = [], listenMetricsUrls }: Config): string[] {
  return [...listenClientUrls, ...listenClientHttpUrls, ...listenMetricsUrls]
}
