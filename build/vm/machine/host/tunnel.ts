import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import type { Duplex } from 'node:stream'
import { EndpointError } from '#lib/etcd/errors.ts'
import type { EtcdRequest } from '#lib/etcd/request.ts'
import type { Reply } from '#lib/etcd/response.ts'
import type { SendOptions, Transport } from '#lib/etcd/transport.ts'

/** A list of a thousand members fits in `BODY_BYTES_MAX`. */
const BODY_BYTES_MAX = 1024 * 1024

/** `Connect` opens a connection to `HOST:PORT` as a guest would, such as `Ssh.connect`. */
export type Connect = (address: string) => Duplex

/** `TunnelTransport` lets a client on the host read from an etcd on a guest's network, by plain HTTP. */
export class TunnelTransport implements Transport {
  readonly #connect: Connect

  constructor(connect: Connect) {
    this.#connect = connect
  }

  async send(endpoint: string, { method, path }: EtcdRequest, { signal }: SendOptions): Promise<Reply> {
    if (method !== 'GET') throw new Error(`TunnelTransport only reads, and cannot send ${method} ${path}`)
    const url = new URL(path, endpoint)
    const connection = this.#connect(`${url.hostname}:${url.port || 80}`)
    try {
      const outgoing = request(url, { createConnection: () => connection, signal }).end()
      const [incoming] = (await once(outgoing, 'response')) as [IncomingMessage]
      // From here on a failure ends the body too, and is reported there.
      outgoing.on('error', () => undefined)
      const body = await readBody(incoming)
      return { status: incoming.statusCode ?? 0, header: name => incoming.headers[name]?.toString(), body }
    } catch (error) {
      throw signal.aborted ? signal.reason : new EndpointError((error as Error).message, false)
    } finally {
      connection.destroy()
    }
  }

  /** No connection outlives its request, so `close` has nothing to do. */
  close(): void {}
}

async function readBody(incoming: AsyncIterable<Buffer>): Promise<string> {
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of incoming) {
    bytes += chunk.length
    if (bytes > BODY_BYTES_MAX) throw new Error(`the answer exceeds ${BODY_BYTES_MAX} bytes`)
    chunks.push(chunk)
  }
  return Buffer.concat(chunks).toString('utf8')
}
