import type { SecureContextOptions, TlsOptions } from 'node:tls'
import { onlyGrpc } from '#lib/http/host/http2.ts'
import type { ServerOptions } from '#lib/http/host/server.ts'
import type { Config } from '../../config/config.ts'
import { v3Of } from '../../config/v3.ts'
import { bodyBytesMax } from '../sizes.ts'
import { httpServer, Listeners } from './listeners.ts'

/** `ClientListeners` serves HTTP and gRPC on the client URLs, or each on its own with `--listen-client-http-urls`. */
export class ClientListeners {
  readonly urls: readonly string[]
  readonly #ports: Listeners[]

  constructor(config: Config, tls: TlsOptions | undefined, options: Omit<ServerOptions, 'tls' | 'plainToo'>) {
    const { listenClientUrls: urls, listenClientHttpUrls: httpUrls = [] } = config
    const v3 = v3Of(config)
    const both = { ...options, bodyBytesMax: ({ path }: { path: string }) => bodyBytesMax(path, v3) }
    const { http2: _, ...httpOnly } = both
    this.urls = [...urls, ...httpUrls]
    this.#ports = [
      new Listeners({
        urls,
        tls,
        make: httpServer(httpUrls.length === 0 ? both : { ...both, onRequest: onlyGrpc }),
      }),
      new Listeners({ urls: httpUrls, tls, make: httpServer(httpOnly) }),
    ]
  }

  /** @throws UserError that names the URL */
  async listen(): Promise<void> {
    for (const port of this.#ports) await port.listen()
  }

  /** Sets the certificates for new connections. */
  setCertificates(options: SecureContextOptions): void {
    for (const port of this.#ports) port.setCertificates(options)
  }

  async close(graceMs: number): Promise<void> {
    await Promise.all(this.#ports.map(port => port.close(graceMs)))
  }
}
