import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'

/** `Hooks` is a web server on the loopback that records what it gets. */
export class Hooks {
  readonly requests: { path: string; headers: IncomingHttpHeaders; body: string; status: number }[] = []
  /** By path, the status of the answer if it is not 200. */
  readonly statuses = new Map<string, number>()
  readonly #server = createServer(async (request, response) => {
    const { url: path = '', headers } = request
    const [body, status] = [await text(request).catch(() => ''), this.statuses.get(path) ?? 200]
    this.requests.push({ path, headers, body, status })
    // Real servers quote the path in their errors too.
    response.writeHead(status).end(path)
  })

  static async open(): Promise<Hooks> {
    const hooks = new Hooks()
    await once(hooks.#server.listen(0, '127.0.0.1'), 'listening')
    return hooks
  }

  get host(): string {
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  /** Returns the bodies that a path has answered with this status. */
  bodies(path: string, status = 200): string[] {
    return this.requests.filter(one => one.path === path && one.status === status).map(({ body }) => body)
  }

  close(): void {
    this.#server.close().closeAllConnections()
  }
}
