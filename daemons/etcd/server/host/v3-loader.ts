import type { Http2Service } from '#lib/http/host/http2.ts'
import type { Part } from '../../api/context.ts'
import type { Config } from '../../config/config.ts'
import type { Log } from './logger.ts'
import type { V3Needs, V3Server } from './v3-server.ts'

/** `V3Loader` loads the v3 API when its first client comes, since protobuf and HTTP/2 take several MiB. */
export class V3Loader {
  readonly #config: Config
  readonly #log: Log
  #loading: Promise<V3Server> | undefined
  #server: V3Server | undefined
  #needs: V3Needs | undefined
  #isClosed = false

  constructor(config: Config, log: Log) {
    this.#config = config
    this.#log = log
  }

  /** Serves HTTP/2. Its calls wait for `open`. */
  readonly http2 = async (): Promise<Http2Service> => (await this.#load()).grpc

  /** Serves JSON. It must not be called before `open`. */
  readonly gateway: Part = (request, _path, response, cors) => {
    const serve = (server: V3Server): void => server.serveJson(request, response, cors)
    if (this.#server !== undefined) serve(this.#server)
    else this.#load().then(response.guard(serve), error => response.fail(error))
  }

  /** `preload` spares the first client the wait. On a slow machine it exceeds the 2 s in which clients expect a greeting. */
  preload(): void {
    this.#load().catch((error: Error) =>
      this.#log('warn', 'embed', `cannot load the v3 API: ${error.message}`),
    )
  }

  /** `open` lets the calls reach a member that is ready. */
  open(needs: V3Needs): void {
    this.#needs = needs
    this.#server?.open(needs)
  }

  /** `close` ends the streams and refuses new calls. The member still answers those that it has taken. */
  close(): void {
    this.#isClosed = true
    this.#server?.close()
  }

  #load(): Promise<V3Server> {
    this.#loading ??= import('./v3-server.ts').then(
      ({ V3Server }) => {
        const server = new V3Server(this.#config, this.#log)
        if (this.#needs !== undefined) server.open(this.#needs)
        if (this.#isClosed) server.close()
        this.#server = server
        return server
      },
      error => {
        this.#loading = undefined
        throw error
      },
    )
    return this.#loading
  }
}
