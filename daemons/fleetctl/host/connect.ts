import { request as ask, ClientAgent, type ClientTls, openLines } from '#lib/http/host/client.ts'
import { RequestError } from '../client.ts'
import { parseEndpoint } from '../fleetctl-flags.ts'
import type { ApiTransport, ConnectOptions } from '../io.ts'
import { readCertificates } from './certificates.ts'
import { hostAndPort, openTunnel } from './tunnel.ts'

const USER_AGENT = 'fleetctl'
const LOCAL_HOST = 'fleet'

export interface Place {
  url: string
  socketPath: string | undefined
  close: () => void
}

/**
 * Connects to the API: over a unix socket or TCP, directly or through an SSH host.
 *
 * @param found a place that the caller has found already
 */
export async function connectApi(options: ConnectOptions, found?: Place): Promise<ApiTransport> {
  const agent = new ClientAgent({ tls: await readTls(options) })
  const place = found ?? (await findPlace(options))
  const { url, socketPath } = place
  const common = {
    agent,
    socketPath,
    ...(options.timeoutMs > 0 ? { timeoutMs: options.timeoutMs } : {}),
  }
  const explain = (error: unknown): never => {
    const where = socketPath ?? url
    throw new RequestError(
      `fleetd at ${where} does not answer: ${error instanceof Error ? error.message : error}`,
      { cause: error },
    )
  }
  return {
    async request(method, path, body) {
      const type = body === undefined ? {} : { 'Content-Type': 'application/json' }
      const headers = { 'User-Agent': USER_AGENT, ...type }
      const content = body === undefined ? {} : { body }
      const reply = await ask({ ...common, url: `${url}${path}`, method, headers, ...content }).catch(explain)
      return {
        status: reply.status,
        body: reply.body.toString('utf8'),
        retryAfter: reply.headers['retry-after'],
      }
    },
    async stream(path, signal) {
      const headers = { 'User-Agent': USER_AGENT }
      const reply = await openLines({ ...common, url: `${url}${path}`, headers, signal }).catch(explain)
      return { status: reply.status, lines: reply.lines, retryAfter: reply.headers['retry-after'] }
    },
    close: () => {
      agent.close()
      place.close()
    },
  }
}

/** `findPlace` says where requests for the first endpoint go, and opens the tunnel if one is set. */
export async function findPlace(options: ConnectOptions): Promise<Place> {
  return (await findPlaces({ ...options, endpoints: options.endpoints.slice(0, 1) }))[0]!
}

/** `findPlaces` does that for each endpoint. They share one tunnel, so the user logs in once, and one `close` ends all. */
export async function findPlaces({ endpoints, tunnel, ssh }: ConnectOptions): Promise<Place[]> {
  const targets = endpoints.map(parseEndpoint)
  if (tunnel === '')
    return targets.map(target => ({
      url: `http://${LOCAL_HOST}`,
      socketPath: undefined,
      ...target,
      close() {},
    }))
  // The OpenSSH client forwards sockets of ours to those behind the bastion.
  const remotes = targets.map(target =>
    'socketPath' in target ? target.socketPath : hostAndPort(target.url),
  )
  const { sockets, close } = await openTunnel(ssh, remotes)
  return targets.map((target, at) => ({
    url: 'url' in target ? new URL(target.url).origin : `http://${LOCAL_HOST}`,
    socketPath: sockets[at]!,
    close,
  }))
}

async function readTls(options: ConnectOptions): Promise<ClientTls> {
  const { ca, cert, key } = await readCertificates(options)
  return {
    rejectUnauthorized: !options.skipVerify,
    ca,
    cert,
    key,
  }
}
